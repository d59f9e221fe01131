package view

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/chart"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/upgrade"
)

// State is what the hosts report. A host that is in neither map was left out with --limit.
type State struct {
	Hosts map[string]*HostState
	// Silent says why a host cannot be used. Faults has those of them that answer, but with an error.
	Silent map[string]string
	Faults map[string]*faults.Fault
	// Cluster is nil if no API server answers; Unavailable then says why.
	Cluster     *Cluster
	Unavailable error
	// API says whether clients of the endpoint can use the API. It also holds for a plan that does without Cluster.
	API survival.Verdict
	// Etcd is what the hosts with the role etcd say about themselves, or nil.
	Etcd *health.Etcd
	// Witnesses are the reports on etcd of the hosts whose members the first report leaves in doubt, by host.
	Witnesses map[string]health.Etcd
	// Snapshots are those that the hosts have, or reach in a bucket. Unlisted says why there may be more. Both are read
	// only for the recovery of a quorum.
	Snapshots []snapshot.Stored
	Unlisted  error
}

// HostState is what one host reports.
type HostState struct {
	nodeinfo.Facts
	// Installed means that it has this version of hactl.
	Installed bool
	// Plain means that it has no hactl to ask, so that the facts say only which node it is.
	Plain bool
	// Offered is the hactl that it would get.
	Offered nodeinfo.Build
	// ServerAddresses are those that the name of the kubelet's server has on this host.
	ServerAddresses []netip.Addr
	// EndpointAddresses are the same for the file's endpoint, and Pods are its applications as NAMESPACE/NAME, nil if they
	// are not known. Both are read only on control planes, for a recovery.
	EndpointAddresses []netip.Addr
	Pods              []string
	// BootedAt is by the operator's clock.
	BootedAt time.Time
	Clock    Clock
	// FirewallClosed means that the file asks to open ports, and FirewallCommand would.
	FirewallClosed bool
	// BalancerCurrent means that BalancerCommands would change nothing, given the other ports that the host has.
	BalancerCurrent bool
	// KubeletFlags is read only where the file has initial labels or taints.
	KubeletFlags string
	// Settings is what node configure would change on a host in service, nil if it has nothing to
	// compare. SettingsFault says why that is not known.
	Settings      *nodeinfo.Configured
	SettingsFault *faults.Fault
}

// Cluster is what one control plane reports about the whole cluster. Only Apply needs all of it.
type Cluster struct {
	Via    string
	Status *health.Status

	// Config is nil, and Created zero, if they cannot be read.
	Config  *config.Cluster
	Created time.Time
	// Addresses has those of the cluster's endpoint and the file's, if they are names.
	Addresses map[string][]netip.Addr
	// Nodes have only their metadata and specification.
	Nodes map[string]corev1.Node
	// Pods are the running applications, nil if they are not known. They are read only for a recovery.
	Pods []Pod
	// Drains answers the Questions of a plan, by node.
	Drains map[string]nodeinfo.Drain
	// Unmatched are the targets of the file's exceptions that match no pod. They are known with Drains.
	Unmatched []string
	// Upgrade is nil unless UpgradeDue.
	Upgrade *upgrade.Plan
	// Flannel is the image of hactl's flannel, "" if there is none. FlannelUpdating says that an
	// update has not ended.
	Flannel         string
	FlannelUpdating bool
	// FlannelRestarting says that the update which has not ended keeps the version.
	FlannelRestarting bool
	// Guard has the settings of flannel's rules against strangers.
	Guard vxlanguard.Settings
	// Policies is the policy controller, and PoliciesUpdating says that its update has not ended.
	Policies         netpolicy.Controller
	PoliciesUpdating bool
	// ProxyServer is the URL at which kube-proxy finds the API. It is read only if a worker is to join.
	ProxyServer string
	// LabelRecord has the labels and taints that earlier runs have given the Nodes, by name.
	LabelRecord map[string]spec.Labeling
	// Releases are Helm's, by NAMESPACE/NAME; they are read only if the file has charts, or has dropped one.
	Releases map[string]chart.Release
	// Unrecorded are left out of Releases: they have hactl's labels, but nothing shows that it has installed them.
	Unrecorded []string
	// Installed describes the revision in effect of each release that differs from the file.
	Installed map[string]Installed
	// Unfetched says why the archive of a chart is not available. Both have the keys of Releases.
	Unfetched map[string]*faults.Fault
	// Manifests are the differences from those of the file, by their IDs.
	Manifests map[string]manifest.Difference
	Leftovers Leftovers
	// Managed has the metadata of the ConfigMaps with the configuration, and of the Nodes on which
	// someone has given one of the file's labels or taints another value.
	Managed []manifest.Live
}

// PartOfNetwork returns the image of a part of hactl's pod network, "" if the cluster lacks it.
func (c *Cluster) PartOfNetwork(p podparts.Part) (image string, isUpdating bool) {
	if p == podparts.Policies {
		return c.Policies.Image, c.PoliciesUpdating
	}
	return c.Flannel, c.FlannelUpdating
}

// Leftovers is what the cluster has of the things that have left the file.
type Leftovers struct {
	Objects []manifest.Live
	// Settled are the items of the record of which it is known whether they are left over.
	Settled spec.Inventory
}

// Pod is a pod outside kube-system.
type Pod struct {
	// Name is NAMESPACE/NAME.
	Name, Node string
	Created    time.Time
}

// Installed compares the revision of a release that is in effect with the file.
type Installed struct {
	// Chart and Version are "" if the revision cannot be read.
	Chart, Version string
	// Dropped are the keys of the values that the file lacks, and Changed those that it changes.
	Dropped, Changed []string
	HasDaemonSet     bool
	// Overrides are the changes of its objects that the next revision undoes.
	Overrides []manifest.Override
}

// Joined reports whether a host has finished becoming a node.
func (h *HostState) Joined() bool {
	return h != nil && !h.Unfinished && spec.Role(h.Role).IsNode()
}

// InService reports whether a host has been set up for its role.
func (h *HostState) InService() bool {
	return h.Serves() || h.Role == nodeinfo.None && h.LoadBalancer.Installed
}

// Bare reports whether a host is known to have nothing of a cluster.
func (h *HostState) Bare() bool {
	return h != nil && h.Role == nodeinfo.None && !h.Etcd.HasData && len(h.Problems) == 0
}

// Knows reports whether a cluster has a Node or a stacked etcd member of that name.
func Knows(s *health.Status, name string) bool {
	return slices.ContainsFunc(s.Nodes.Items, func(n health.Node) bool { return n.Name == name }) ||
		!s.Etcd.External && slices.ContainsFunc(s.Etcd.Members, func(m health.Member) bool { return m.Name == name })
}

// HasLeftoverKubelet reports whether a machine that is not a node has a kubelet of another version that hactl may
// replace, as after a reset.
func (h *HostState) HasLeftoverKubelet(version string) bool {
	if h == nil || !h.Bare() || h.Kubelet.Packaged {
		return false
	}
	return h.Kubelet.Installed != "" && h.Kubelet.Installed != version
}

// PreparedKubelet is KubeletVersion after the preparation for a cluster of that version, which replaces a leftover.
func (h *HostState) PreparedKubelet(version string) string {
	if h.HasLeftoverKubelet(version) {
		return version
	}
	return h.KubeletVersion()
}

// Serves reports whether a restart on a host can affect the cluster.
func (h *HostState) Serves() bool { return h.Joined() || h.Role == nodeinfo.EtcdHost }

// MayBeRebooted reports whether a host is silent, and is not a worker that no run has drained.
func (s *State) MayBeRebooted(h spec.Host) bool {
	undrained := h.Role == spec.Worker && s.Cluster != nil && !drain.Pending(new(s.Cluster.Nodes[h.Name]))
	return s.Silent[h.Name] != "" && !undrained
}

// Behind reports whether a control plane has yet to follow the cluster's version or emulation.
func (h *HostState) Behind(c *config.Cluster) bool {
	return h.APIServerVersion != c.Version || h.EmulatedVersion != c.Emulated()
}

// KubeletVersion returns the version that runs, or else the installed one.
func (h *HostState) KubeletVersion() string { return cmp.Or(h.Kubelet.Running, h.Kubelet.Installed) }

// Version returns that of the cluster's configuration, "" if it is not known.
func (c *Cluster) Version() string { return cmp.Or(c.Config, &config.Cluster{}).Version }

var exactVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+[\w.+-]{0,64}$`)

// IsExactVersion reports whether a text that a host has reported is a version such as v1.35.2.
func IsExactVersion(text string) bool { return exactVersion.MatchString(text) }
