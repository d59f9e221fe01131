package release

// The versions of kubeadm's API that clusters store.
const (
	V1beta3 = "v1beta3"
	V1beta4 = "v1beta4"
)

// table has one record for each minor version, oldest first. The facts are those of
// cmd/kubeadm/app (constants, features, phases) and of pkg/registry in each Version.
var table = []Release{
	{
		Version: "v1.30.3", Etcd: "3.5.12-0", CoreDNS: "v1.11.1", Pause: "3.9",
		EndOfSupport:    "2025-07-15",
		MinExternalEtcd: "3.4.13", StoredAPI: V1beta3,
		Gates: map[string]Gate{Rootless: Off, ECDSA: Off, LearnerMode: On, WaitForAllOnInit: Off, AddonsFirst: Off},
		Traits: EmptyProxyMode | FlexVolumeMount | SandboxFlag | NoHTTPEndpoints | SortedFlags | NumberedProbePorts |
			NoCrashLoopBackOff | CachedClusterDomain | SchedulerHealthz | EtcdHealthProbes | WholePKIMount,
	},
	{
		Version: "v1.31.4", Etcd: "3.5.15-0", CoreDNS: "v1.11.3", Pause: "3.10",
		EndOfSupport:    "2025-11-11",
		MinExternalEtcd: "3.5.11", StoredAPI: V1beta4,
		Gates: map[string]Gate{Rootless: Off, ECDSA: Off, LearnerMode: On, WaitForAllOnInit: Off, LocalKubelet: Off},
		Traits: EmptyProxyMode | FlexVolumeMount | SandboxFlag | NoHTTPEndpoints | SortedFlags | NumberedProbePorts |
			NoCrashLoopBackOff | CachedClusterDomain | SchedulerHealthz,
		Steps: []Step{StoreV1beta4},
	},
	{
		Version: "v1.32.3", Etcd: "3.5.16-0", CoreDNS: "v1.11.3", Pause: "3.10",
		EndOfSupport:    "2026-02-28",
		MinExternalEtcd: "3.5.11", StoredAPI: V1beta4,
		Gates: map[string]Gate{
			Rootless: Off, ECDSA: Off, LearnerMode: Locked, WaitForAllOnInit: Off, LocalKubelet: Off, LocalCRISocket: Off,
		},
		Traits:    EmptyProxyMode | FlexVolumeMount | SandboxFlag | NoHTTPEndpoints | SortedFlags | NumberedProbePorts,
		Emulation: SilentEmulation,
		RemovedAPIs: []API{
			{"flowcontrol.apiserver.k8s.io/v1beta3", []string{"flowschemas", "prioritylevelconfigurations"}, "v1"},
		},
	},
	{
		Version: "v1.33.4", Etcd: "3.5.21-0", CoreDNS: "v1.12.0", Pause: "3.10",
		EndOfSupport:    "2026-06-28",
		MinExternalEtcd: "3.5.11", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off, ECDSA: Off, WaitForAllOnInit: On, LocalKubelet: On, LocalCRISocket: Off},
		Traits:    EmptyProxyMode | FlexVolumeMount | SandboxFlag | NoHTTPEndpoints | SortedFlags | NumberedProbePorts,
		Emulation: ReportedEmulation,
		RemovedAPIs: []API{
			{"authentication.k8s.io/v1beta1", []string{"selfsubjectreviews"}, "v1"},
		},
		Steps: []Step{UseLocalAPIServer},
	},
	{
		Version: "v1.34.3", Etcd: "3.6.5-0", CoreDNS: "v1.12.1", Pause: "3.10.1",
		EndOfSupport:    "2026-10-27",
		MinExternalEtcd: "3.5.24", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off, ECDSA: Off, WaitForAllOnInit: Locked, LocalKubelet: On, LocalCRISocket: On},
		Traits:    EmptyProxyMode | FlexVolumeMount | SandboxFlag | NoHTTPEndpoints | SortedFlags,
		Emulation: ReportedEmulation,
		RemovedAPIs: []API{
			{"admissionregistration.k8s.io/v1beta1", []string{"validatingadmissionpolicies", "validatingadmissionpolicybindings"}, "v1"},
		},
		Steps: []Step{MoveCRISocket},
	},
	{
		Version: "v1.35.4", Etcd: "3.6.6-0", CoreDNS: "v1.13.1", Pause: "3.10.1",
		EndOfSupport:    "2027-02-28",
		MinExternalEtcd: "3.5.24", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off, ECDSA: Off, LocalKubelet: Locked, LocalCRISocket: On},
		Traits:    EmptyProxyMode | FlexVolumeMount,
		Emulation: ReportedEmulation,
		Host:      Host{CgroupV2: true, RuntimeConfig: Announced},
		RemovedAPIs: []API{
			{"storage.k8s.io/v1alpha1", []string{"volumeattributesclasses"}, "v1"},
		},
		Steps: []Step{DropSandboxFlag},
	},
	{
		Version: "v1.36.5", Etcd: "3.6.8-0", CoreDNS: "v1.14.2", Pause: "3.10.2",
		EndOfSupport:    "2027-06-28",
		MinExternalEtcd: "3.5.24", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off, ECDSA: Off, LocalCRISocket: Locked},
		Traits:    EmptyProxyMode,
		Emulation: ReportedEmulation,
		Host:      Host{CgroupV2: true, RuntimeConfig: Announced},
		Steps:     []Step{BindKubeletClient},
	},
	{
		Version: "v1.37.1", Etcd: "3.7.0-0", CoreDNS: "v1.14.6", Pause: "3.10.2",
		EndOfSupport: "2027-10-28", Latest: "v1.37.4",
		MinExternalEtcd: "3.5.24", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off},
		Emulation: ReportedEmulation,
		Host:      Host{CgroupV2: true, RuntimeConfig: Announced},
		RemovedAPIs: []API{
			{"networking.k8s.io/v1beta1", []string{"ipaddresses", "servicecidrs"}, "v1"},
			{"scheduling.k8s.io/v1alpha2", []string{"podgroups", "workloads"}, ""},
			{"storage.k8s.io/v1beta1", []string{"volumeattributesclasses"}, "v1"},
		},
	},
	{
		Version: "v1.38.0", Candidate: "v1.38.0-rc.0", Etcd: "3.7.3-0", CoreDNS: "v1.15.0", Pause: "3.10.2",
		EndOfSupport:    "2028-02-28",
		MinExternalEtcd: "3.5.24", StoredAPI: V1beta4,
		Gates:     map[string]Gate{Rootless: Off},
		Emulation: ReportedEmulation,
		Host:      Host{CgroupV2: true, RuntimeConfig: Announced},
		RemovedAPIs: []API{
			{"certificates.k8s.io/v1alpha1", []string{"clustertrustbundles"}, "v1"},
			{"resource.k8s.io/v1beta1", []string{"deviceclasses", "resourceclaims", "resourceclaimtemplates", "resourceslices"}, "v1"},
		},
	},
}
