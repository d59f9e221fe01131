package wire

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// The wire types of the document Hosts of hactl.io/v1alpha1. docs/cluster.md describes the fields.
type (
	Hosts struct {
		TypeMeta       `json:",inline"`
		SSH            SSH                 `json:"ssh,omitzero"`
		Software       Software            `json:"software,omitzero"`
		Keepalived     Keepalived          `json:"keepalived,omitzero"`
		PodNetwork     string              `json:"podNetwork,omitempty"`
		OpenFirewall   bool                `json:"openFirewall,omitempty"`
		Manifests      []string            `json:"manifests,omitempty" long:"ManifestEntries"`
		Files          []HostFile          `json:"files,omitempty"`
		MaxUnavailable *intstr.IntOrString `json:"maxUnavailable,omitempty"`
		Hosts          []Host              `json:"hosts"`

		Machine    `json:",inline"`
		Roles      Roles      `json:"roles,omitzero"`
		RunPods    *bool      `json:"runPodsOnControlPlanes,omitempty"`
		Charts     []Chart    `json:"charts,omitempty"`
		Registries []Registry `json:"registries,omitempty"`
		Proxy      *HTTPProxy `json:"proxy,omitempty"`
		Snapshots  *Snapshots `json:"snapshots,omitempty"`

		Ports         []string `json:"ports,omitempty"`
		CloudProvider string   `json:"cloudProvider,omitempty"`
		MetricsDir    string   `json:"metricsDir,omitempty"`
		// RouteToPodsFrom is nil if it is omitted. An empty list is a choice.
		RouteToPodsFrom []string `json:"routeToPodsFrom,omitzero"`
		// ManifestEntries are the entries of which Manifests has the paths. Only the decoder sets them.
		ManifestEntries []Manifest `json:"-"`

		DrainExceptions []DrainException `json:"drainExceptions,omitempty"`
		Keep            []string         `json:"keep,omitempty"`
		DrainChecks     []DrainCheck     `json:"drainChecks,omitempty"`
		NetworkPolicies *bool            `json:"networkPolicies,omitempty"`
	}

	DrainCheck struct {
		Name     string           `json:"name"`
		Check    string           `json:"check" secret:"true"`
		Selector string           `json:"selector,omitempty"`
		Timeout  *metav1.Duration `json:"timeout,omitempty"`
	}

	DrainException struct {
		Workload string   `json:"workload"`
		Allow    []string `json:"allow"`
	}

	SSH struct {
		User       string `json:"user,omitempty"`
		ConfigFile string `json:"configFile,omitempty"`
	}

	Software struct {
		Mirror         string   `json:"mirror,omitempty" secret:"true"`
		RegistryMirror string   `json:"registryMirror,omitempty" secret:"true"`
		ChecksumFile   string   `json:"checksumFile,omitempty"`
		Images         []string `json:"images,omitempty"`
		Containerd     string   `json:"containerd,omitempty"`
		Runc           string   `json:"runc,omitempty"`
		CNIPlugins     string   `json:"cniPlugins,omitempty"`
		Flannel        string   `json:"flannel,omitempty"`
		KubeRouter     string   `json:"kubeRouter,omitempty"`
		Etcd           string   `json:"etcd,omitempty"`
	}

	Keepalived struct {
		VirtualIP string `json:"virtualIP,omitempty"`
		RouterID  int32  `json:"routerID,omitempty"`
		Unicast   bool   `json:"unicast,omitempty"`
	}

	HostFile struct {
		From string `json:"from"`
		To   string `json:"to"`
		Role string `json:"role,omitempty"`
		Mode string `json:"mode,omitempty"`

		Selector string `json:"selector,omitempty"`
	}

	Host struct {
		Name    string            `json:"name"`
		Role    string            `json:"role,omitempty"`
		Address string            `json:"address"`
		SSH     string            `json:"ssh,omitempty"`
		Absent  bool              `json:"absent,omitempty"`
		Node    *HostRegistration `json:"nodeRegistration,omitempty"`

		*HostSettings `json:",inline"` // a pointer, so that hosts can be compared with ==
	}

	HostRegistration struct {
		CRISocket       string         `json:"criSocket,omitempty"`
		Taints          []corev1.Taint `json:"taints"`
		KubeletArgs     ArgList        `json:"kubeletExtraArgs,omitempty"`
		IgnorePreflight []string       `json:"ignorePreflightErrors,omitempty"`
	}
)
