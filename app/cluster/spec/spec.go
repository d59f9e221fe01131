// Package spec reads the file of hactl cluster: kubeadm's documents and one Hosts document.
// It reports all mistakes together, with their lines, and contacts no host.
package spec

import (
	"io/fs"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Limits of a Hosts document.
const (
	MaxHosts = 500
	MaxFiles = 64 // of files, and of manifests
)

// ChecksumPath is where hosts get software.checksumFile.
const ChecksumPath = "/etc/hactl/checksums"

// Role is what a host does in the cluster.
type Role string

// The roles, named as in hactl node prepare.
const (
	ControlPlane Role = "control-plane"
	Worker       Role = "worker"
	Etcd         Role = "etcd"
	LoadBalancer Role = "load-balancer"
)

// IsNode reports whether hosts of this role run a kubelet.
func (r Role) IsNode() bool { return r == ControlPlane || r == Worker }

// Untrusted reports whether hosts of this role are believed only about themselves. They hold no key of the
// cluster, so root on one of them must not gain more through hactl.
func (r Role) Untrusted() bool { return r == Worker || r == LoadBalancer }

// Spec is a valid description of a cluster, with the content of the local files that it names.
type Spec struct {
	// Cluster has its defaults. Kinds are the kinds of the documents in the file.
	Cluster config.Cluster
	Kinds   []string
	// Hosts are sorted by name, so that their order in the file has no effect.
	Hosts []Host

	SSH        wire.SSH // ConfigFile is relative to the working directory
	Software   wire.Software
	Keepalived wire.Keepalived
	// PodNetwork is "flannel" if hactl installs its own; see also NetworkCharts.
	PodNetwork string
	// NetworkPolicies says whether that flannel gets the policy controller.
	NetworkPolicies config.Switch
	// OpenFirewall lets hactl open the ports in firewalld and ufw.
	OpenFirewall bool
	// Routes says who may route to pods, "" if the file does not choose.
	Routes vxlanguard.Routes
	// Ports are further ones that nodes must reach on each other.
	Ports     []firewall.Opening
	Manifests []*Manifest
	Files     []File
	// Charts are in the order of the file. The first NetworkCharts of them make the pod network.
	Charts        []Chart
	NetworkCharts int
	// CloudProvider is the name of the chart that initializes the Nodes, or "".
	CloudProvider string
	Registries    []nodeinfo.Registry
	// Versions are those that the file names.
	Versions  nodeinfo.Versions
	Snapshots *Snapshots
	// MetricsDir is where the hosts' timers write their metrics, "" for nowhere.
	MetricsDir string
	// EtcdVersion is that of the etcd hosts, "" if it follows Kubernetes.
	EtcdVersion string
	// LocalEtcd says that the file itself sets etcd.local.
	LocalEtcd bool
	// WantsEtcd says that the file itself sets datastore.type to etcd.
	WantsEtcd bool
	// Kept are the parts that stay as they are, of those that keep lists and the file does not set.
	Kept []string
	// Record is the content of RecordFile.
	Record []byte
	// FromBundle says that the hosts get their software from a bundle.
	FromBundle bool
	// BundleLacksPolicies says that the bundle lacks the policy controller's image.
	BundleLacksPolicies bool
	// secondAddresses has, by host, the address in the other IP family; see LearnAddresses.
	secondAddresses map[string]netip.Addr
	// BundledVersions are those that the bundle has in place of the defaults. Hosts that run keep theirs.
	BundledVersions nodeinfo.Versions
	// Bundled has the releases of etcd, containerd, runc and flannel that the bundle has for all of its architectures.
	Bundled map[release.Software][]string
	// DrainChecks are in the order of the file.
	DrainChecks []DrainCheck
	// MaxUnavailable is how many workers may be down at once; at least one.
	MaxUnavailable int
	// HasMaxUnavailable says that the file sets it.
	HasMaxUnavailable bool

	// Source is the name of the file in messages.
	Source   string
	Warnings []string
	// Unbuildable says why no new cluster can be made of the file.
	Unbuildable []config.Problem
	// Unjoinable has those of these problems that keep a host from joining a running cluster, by its name.
	Unjoinable map[string][]config.Problem
	// Documents are the decoded documents, which know their places in the file.
	Documents *kubeadm.Documents

	controlPlanes config.Init     // the defaults of control planes
	workers       config.JoinNode // and of workers
	all           wire.Machine
	roles         map[Role]wire.HostSettings
	proxy         *nodeinfo.Proxy
	runPods       *bool
	exceptions    []string
	// notImported has the paths of manifests and the names of charts that an imported file has only as a comment.
	notImported map[string]bool
	// planeTaints says that the file itself lists the taints with which control planes register.
	planeTaints bool
}

// Host is one machine.
type Host struct {
	Name    string
	Role    Role
	Address netip.Addr
	// Destination is what ssh connects to.
	Destination string
	// Absent means that the host must not be part of the cluster.
	Absent bool

	registration wire.HostRegistration
	own          wire.HostSettings
}

// EtcdURL returns the client URL of an etcd host.
func (h Host) EtcdURL() string { return config.Endpoint{Address: h.Address, Port: 2379}.URL() }

// File is a local file.
type File struct {
	From, To string
	Role     Role        // "" means all hosts
	Mode     fs.FileMode // zero means 0600 for a new file, and otherwise any
	Content  []byte
	SHA256   string // hexadecimal

	hosts selection
}

func (f File) isFor(role Role) bool { return f.Role == "" || f.Role == role }

// addresses reports whether the entry of a file includes a host.
func (f File) addresses(h Host) bool { return !h.Absent && f.isFor(h.Role) && f.hosts.includes(h) }

// Present returns the hosts with one of the roles that are not absent.
func (s *Spec) Present(roles ...Role) []Host {
	return slices.DeleteFunc(slices.Clone(s.Hosts), func(h Host) bool {
		return h.Absent || !slices.Contains(roles, h.Role)
	})
}

// FilesOf returns the files that a host gets. No selector matches a host that the file does not list.
func (s *Spec) FilesOf(h Host) []File {
	return slices.DeleteFunc(slices.Clone(s.Files), func(f File) bool {
		return !f.addresses(h) || s.withholds(f, h.Role)
	})
}

// APIServer returns the address of a control plane's own API server.
func (s *Spec) APIServer(h Host) config.Endpoint {
	return config.Endpoint{Address: h.Address, Port: s.controlPlanes.Local.Port}
}

// SourceFlags returns the flags that tell a node command where software comes from.
func (s *Spec) SourceFlags() (flags []string) {
	if s.Software.Mirror != "" {
		flags = append(flags, "--mirror", s.Software.Mirror)
	}
	if s.Software.ChecksumFile != "" {
		flags = append(flags, "--checksum-file", ChecksumPath)
	}
	return flags
}

// FirewallFlags returns the flags with which a node command opens the ports of a node.
func (s *Spec) FirewallFlags() []string {
	flags := []string{"--open-firewall"}
	for _, port := range s.Ports {
		flags = append(flags, "--open-port", string(port))
	}
	if len(s.Routes.Sources()) > 0 {
		flags = append(flags, "--route-to-pods-from", string(s.Routes))
	}
	return flags
}

// Lists reports whether the file has a host, even an absent one.
func (s *Spec) Lists(name string) bool {
	return slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Name == name })
}

// Stacked reports whether the control planes have the cluster's data in their own etcd.
func (s *Spec) Stacked() bool { return s.Cluster.Etcd.External == nil && s.Cluster.Datastore == nil }
