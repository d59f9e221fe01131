package release

// Traits is a set of defaults that kubeadm once had. The newest kubeadm has none.
type Traits uint

const (
	// WholePKIMount mounts /etc/pki instead of its two directories with CA certificates.
	WholePKIMount Traits = 1 << iota
	// EtcdHealthProbes probes etcd at /health, without a readiness probe.
	EtcdHealthProbes
	// SchedulerHealthz probes the scheduler at /healthz, without a readiness probe.
	SchedulerHealthz
	// CachedClusterDomain lets CoreDNS cache the names of the cluster's own domain.
	CachedClusterDomain
	// NoCrashLoopBackOff does not know the kubelet's setting crashLoopBackOff.
	NoCrashLoopBackOff
	// NumberedProbePorts gives probes the number of their port instead of a name.
	NumberedProbePorts
	// SortedFlags sorts the user's flags among the defaults, by name and then by value.
	SortedFlags
	// NoHTTPEndpoints does not know the setting etcd.external.httpEndpoints.
	NoHTTPEndpoints
	// SandboxFlag gives the kubelet --pod-infra-container-image.
	SandboxFlag
	// FlexVolumeMount mounts the flex volume plugins into the controller manager.
	FlexVolumeMount
	// EmptyProxyMode leaves the mode of kube-proxy empty, which means iptables.
	EmptyProxyMode
)

// Has reports whether the set has the trait.
func (t Traits) Has(trait Traits) bool { return t&trait != 0 }

// With returns the set with or without the trait.
func (t Traits) With(trait Traits, present bool) Traits {
	if present {
		return t | trait
	}
	return t &^ trait
}

// Follow returns the set with the open traits as they were found.
func (t Traits) Follow(found, open Traits) Traits { return t&^open | found&open }

// HasKubeletKeys reports whether a version's kubelet lets users choose the algorithms of its keys.
func HasKubeletKeys(version string) bool { return !Older(version, "1.38") }

// PrefersSameNode reports whether a version's Services can prefer the pods on a client's node (KEP-3015).
func PrefersSameNode(version string) bool { return !Older(version, "1.34") }
