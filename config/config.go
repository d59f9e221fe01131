// Package config holds the internal model of what users can configure:
// parsed values, defaults, derived values and validation. It reads no file
// and no network; the wire formats are in config/kubeadm.
package config

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	kubeproxy "k8s.io/kube-proxy/config/v1alpha1"
	kubelet "k8s.io/kubelet/config/v1beta1"

	corev1 "k8s.io/api/core/v1"
)

// Init is the input of `hactl init`.
type Init struct {
	Cluster        Cluster
	Node           Node
	Local          Endpoint // where this node's API server listens
	Tokens         []Token
	CertificateKey Secret // 64 hex digits, or "" to make one
	SkipPhases     []string
	PatchesDir     string
	DryRun         bool
	Timeouts       Timeouts
}

// NewInit returns an Init as an empty file gives it, with kubeadm's default of serial pulls.
// hactl init and join follow that only if the file says so itself.
func NewInit() *Init { return &Init{Node: Node{PullSerial: true}} }

// Cluster is the configuration that all nodes share. It is stored in the cluster
// as ConfigMap kube-system/kubeadm-config.
type Cluster struct {
	Version              string // "v1.37.1", or a label such as "stable-1"
	Name                 string
	ControlPlaneEndpoint HostPort // zero: the first node's own address
	Networking           Networking
	Etcd                 Etcd
	APIServer            Component
	APIServerSANs        []string
	ControllerManager    Component
	Scheduler            Component
	DNS                  DNS
	ProxyDisabled        bool
	CertificatesDir      string
	ImageRepository      string
	FeatureGates         map[string]bool
	EncryptionAlgorithm  string // "RSA-2048", …
	CertificateValidity  time.Duration
	CAValidity           time.Duration
	// TimeoutForControlPlane is Timeouts.ControlPlane where the cluster stores it, as
	// v1beta3 does. Zero means the default.
	TimeoutForControlPlane time.Duration

	// Running replaces the default tags of the version by those that the cluster runs.
	// It is never stored, and a configured imageTag comes first.
	Running Tags

	// Kubelet and KubeProxy are the component configurations that are stored in
	// the cluster; fields that are not set get defaults. Given means that the user
	// configured them.
	Kubelet        kubelet.KubeletConfiguration
	KubeletGiven   bool
	KubeProxy      kubeproxy.KubeProxyConfiguration
	KubeProxyGiven bool
	// KubeletKeys belong to Kubelet. They take the place of its fields for them.
	KubeletKeys KubeletKeys

	HighAvailability
}

// KubeletKeys are the algorithms of the keys that a kubelet of v1.38 or later makes; "" means its default.
type KubeletKeys struct {
	Client string `json:"clientCertificateKeyAlgorithm,omitempty"`
	Server string `json:"serverCertificateKeyAlgorithm,omitempty"`
}

// HighAvailability holds the settings that kubeadm does not have. They are stored in the
// cluster as ConfigMap kube-system/hactl-config.
type HighAvailability struct {
	// LoadBalancer is nil if the control planes do not run load balancers
	// themselves.
	LoadBalancer *LoadBalancer
	// RenewCertificates makes each node renew its certificates before they expire. If it is Unset,
	// internal/defaults decides.
	RenewCertificates Switch
	// APIBalancer is how workers reach the API servers: "" or "endpoint" through the
	// control-plane endpoint, LocalBalancer through a balancer on each of them.
	APIBalancer string
	// NodeIdentity says how names of nodes are protected: IdentityCheck, which is also
	// the meaning of "", or IdentityStrict.
	NodeIdentity string
	// Datastore is nil if the data is in etcd.
	Datastore *Datastore
	// Profile adds settings to those that the user gives.
	Profile Profile
	// SecretsEncryption asks for encryption at rest. If it is Unset, the profile decides.
	SecretsEncryption Switch
	// Failover adds settings with which applications notice less of a lost host.
	Failover Failover
	// MemoryRequests keep applications on a control plane from taking the memory of its components.
	MemoryRequests PodMemory
	// PreviousPorts are ports that the endpoint has had, and NextPort is the one that it is about to get. hactl's
	// load balancers serve them too. A change of the endpoint sets both.
	PreviousPorts PortList
	NextPort      uint16
}

// LocalBalancer is a value of APIBalancer.
const LocalBalancer = "local"

// ServerName is in the certificate of every API server, unlike the loopback address
// (kubeadm v1.37, util/pkiutil/pki_helpers.go).
const ServerName = "kubernetes.default.svc"

var balancers = []string{"endpoint", LocalBalancer}

// Clone returns a copy that shares nothing with h.
func (h HighAvailability) Clone() HighAvailability {
	if h.LoadBalancer != nil {
		b := *h.LoadBalancer
		h.LoadBalancer = &b
	}
	if h.Datastore != nil {
		d := *h.Datastore
		h.Datastore = &d
	}
	return h
}

// The levels of NodeIdentity. With IdentityCheck, a machine does not join under the name
// of another one by mistake. With IdentityStrict, the control planes also refuse it a
// certificate for that name.
const (
	IdentityCheck  = "check"
	IdentityStrict = "strict"
)

// Endpoint is an address and port that this node listens on.
type Endpoint struct {
	Address netip.Addr // invalid until Resolve
	Port    uint16
}

// String is "10.0.0.1:6443".
func (e Endpoint) String() string { return netip.AddrPortFrom(e.Address, e.Port).String() }

// URL is "https://10.0.0.1:6443".
func (e Endpoint) URL() string { return "https://" + e.String() }

// Networking is the cluster's networks.
type Networking struct {
	ServiceSubnets []netip.Prefix // one, or one of each family
	PodSubnets     []netip.Prefix // none, one, or one of each family
	DNSDomain      string
}

// Etcd is either local (stacked) or external.
type Etcd struct {
	Local    *LocalEtcd
	External *ExternalEtcd
}

// LocalEtcd is the member that runs on each control-plane node.
type LocalEtcd struct {
	ImageRepository, ImageTag    string
	DataDir                      string
	ExtraArgs                    []Arg
	ExtraEnvs                    []corev1.EnvVar
	ServerCertSANs, PeerCertSANs []string
}

// ExternalEtcd is an etcd cluster that hactl does not run.
type ExternalEtcd struct {
	Endpoints, HTTPEndpoints  []string
	CAFile, CertFile, KeyFile string
}

// Component holds what users add to a control-plane component.
type Component struct {
	ExtraArgs    []Arg
	ExtraVolumes []HostPathMount
	ExtraEnvs    []corev1.EnvVar
}

// Arg is one flag of a component. A name can occur more than once.
type Arg struct {
	Name, Value string
	Merge       ArgMerge
}

// ArgMerge says how an argument is combined with the flag of the same name that
// hactl sets (kubeadm.k8s.io/v1). MergeAppend and MergePrepend write the value,
// unchanged, after or before that flag's value; the argument is ignored if hactl
// does not set the flag.
type ArgMerge string

// The ways to merge.
const (
	MergeReplace ArgMerge = ""
	MergeAppend  ArgMerge = "append"
	MergePrepend ArgMerge = "prepend"
)

// LastArg returns the last argument with the name, which overrides the others.
func LastArg(args []Arg, name string) (Arg, bool) {
	for _, a := range slices.Backward(args) {
		if a.Name == name {
			return a, true
		}
	}
	return Arg{}, false
}

// HostPathMount mounts a file or directory of the node into a component.
type HostPathMount struct {
	Name, HostPath, MountPath string
	ReadOnly                  bool
	PathType                  corev1.HostPathType
}

// DNS is the CoreDNS addon.
type DNS struct {
	ImageRepository, ImageTag string
	Disabled                  bool
}

// Node is this node as the cluster sees it.
type Node struct {
	Name string
	// ID, if it is set, is appended to the name.
	ID string
	// Hostname is the machine's own name. The kubelet gets the node name as a flag
	// only if it differs.
	Hostname        string
	CRISocket       string // "unix:///…"
	Taints          []corev1.Taint
	KubeletArgs     []Arg
	IgnorePreflight []string
	PullPolicy      corev1.PullPolicy
	PullSerial      bool
}

// Ignores reports whether the user ignores a preflight check.
func (n *Node) Ignores(check string) bool {
	return slices.ContainsFunc(n.IgnorePreflight, func(name string) bool {
		return strings.EqualFold(name, check) || strings.EqualFold(name, "all")
	})
}

// Token is a bootstrap token.
type Token struct {
	Value       Secret // [a-z0-9]{6}.[a-z0-9]{16}
	Description string
	TTL         time.Duration // zero: never expires
	Expires     time.Time     // used instead of TTL if not zero
	Usages      []string
	Groups      []string
}

// Timeouts are the longest waits.
type Timeouts struct {
	ControlPlane     time.Duration // controlPlaneComponentHealthCheck
	Kubelet          time.Duration // kubeletHealthCheck
	KubernetesAPI    time.Duration // kubernetesAPICall
	Etcd             time.Duration // etcdAPICall
	TLSBootstrap     time.Duration
	Discovery        time.Duration
	UpgradeManifests time.Duration
}
