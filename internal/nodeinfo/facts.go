// Package nodeinfo has the results of the node commands that hactl cluster reads over SSH. It
// imports nothing of hactl, so that both sides can use it.
package nodeinfo

import (
	"slices"
	"time"

	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
)

// Role is what a machine's files make it.
type Role string

// The roles. A load balancer is not one of them, because it can share a machine with any.
const (
	None         Role = "none"
	Worker       Role = "worker"
	ControlPlane Role = "control-plane"
	EtcdHost     Role = "etcd"
)

// Facts is the result of hactl node facts. What a machine does not have is zero.
type Facts struct {
	Hostname  string   `json:"hostname"`
	MachineID string   `json:"machineID,omitempty"`
	OS        string   `json:"os,omitempty"`
	Arch      string   `json:"arch"` // as Go names it
	Addresses []string `json:"addresses,omitempty"`
	// Networks are the same addresses with their prefix lengths, such as 10.0.0.11/24.
	Networks []string `json:"networks,omitempty"`
	// Routes lacks the devices of a pod network or kube-proxy, and is empty once the machine has a role.
	Routes []ranges.Route `json:"routes,omitempty"`
	// Firewall is "firewalld" or "ufw" if one of them is on.
	Firewall string `json:"firewall,omitempty"`
	// Guard is zero on a host without hactl's flannel.
	Guard Guard `json:"guard,omitzero"`

	// Resources are only measured on a machine that is not a node yet.
	Resources Resources `json:"resources,omitzero"`

	// CNIFiles are the names of the configurations of pod networks. The runtime uses the first.
	CNIFiles []string `json:"cniFiles,omitempty"`

	BootID string `json:"bootID,omitempty"`
	// BootTime and Time are by the machine's clock.
	BootTime       time.Time `json:"bootTime,omitzero"`
	Time           time.Time `json:"time"`
	RebootRequired bool      `json:"rebootRequired,omitempty"`
	// ResumePending says that node reboot or node stop has begun, and node resume has not ended.
	ResumePending bool `json:"resumePending,omitempty"`
	// StoppedByRecovery says that a recovery has done that, or an earlier release, which did not record it.
	StoppedByRecovery bool `json:"stoppedByRecovery,omitempty"`
	// Rebooted says that the machine has booted since then.
	Rebooted bool `json:"rebooted,omitempty"`
	// Pending lists the operations that have begun on the machine, and have not ended.
	Pending []Pending `json:"pending,omitempty"`
	// Recovery is the content of RecoveryFile.
	Recovery *history.Recovery `json:"recovery,omitempty"`
	// Leaving is nil unless the machine's removal has begun, and its secrets are not deleted yet.
	Leaving *Leaving `json:"leaving,omitempty"`
	// Room is how many bytes of snapshots fit into the directory of --room.
	Room int64 `json:"room,omitempty"`
	// KeylessRoom comes with it, and is how many more bytes of keyless snapshots the timer would keep. It may be negative.
	KeylessRoom int64 `json:"keylessRoom,omitempty"`
	// Busy is the hactl command that is changing the machine.
	Busy string `json:"busy,omitempty"`
	// Held says that a cluster command has the operator's lock of the machine.
	Held bool `json:"held,omitempty"`

	Role Role `json:"role"`
	// NodeName is that of the Node or, on an etcd host, of the member.
	NodeName string `json:"nodeName,omitempty"`
	// Address is the one that the API server or etcd advertises, or else the kubelet's node-ip.
	Address string `json:"address,omitempty"`
	// MovedByHand says that the manifests have a new address, while the certificates still have Address.
	MovedByHand bool `json:"movedByHand,omitempty"`
	// Moves are those of MovesFile.
	Moves []Move `json:"moves,omitempty"`
	// Journal is "init" or "join" on a node that hactl made.
	Journal string `json:"journal,omitempty"`
	// Unfinished says that this command has begun and has never succeeded.
	Unfinished bool `json:"unfinished,omitempty"`
	// CACertHash and EtcdCACertHash are as for --discovery-token-ca-cert-hash.
	CACertHash     string `json:"caCertHash,omitempty"`
	EtcdCACertHash string `json:"etcdCACertHash,omitempty"`
	// OtherCACertHashes are of the further CAs in the same files, as during a rotation.
	OtherCACertHashes []string `json:"otherCACertHashes,omitempty"`
	// RotatedCACertHashes are of the cluster's CAs before and after the rotations that this host has seen.
	RotatedCACertHashes []string `json:"rotatedCACertHashes,omitempty"`
	// APIServerVersion is the tag of the image in the manifest.
	APIServerVersion string `json:"apiServerVersion,omitempty"`
	// EmulatedVersion is the minor version that the manifest has the API server emulate: "1.36".
	EmulatedVersion string `json:"emulatedVersion,omitempty"`
	// OnTrial says that a command has replaced a manifest, and has not seen it work yet.
	OnTrial bool `json:"onTrial,omitempty"`

	// EtcdClients are the addresses of other machines that are connected to the member of an etcd host.
	EtcdClients []string `json:"etcdClients,omitempty"`
	// EtcdStalled are the addresses of the members that acknowledge nothing that this machine's member sends them.
	EtcdStalled []string `json:"etcdStalled,omitempty"`
	// EtcdTuning has the settings that someone has given its member, by the names of their flags.
	EtcdTuning map[string]string `json:"etcdTuning,omitempty"`
	// Hactl is the one at InstallPath, unless that is the one which reports these facts.
	Hactl Build `json:"hactl,omitzero"`

	Cluster      Cluster      `json:"cluster,omitzero"`
	Kubelet      Kubelet      `json:"kubelet,omitzero"`
	Etcd         Etcd         `json:"etcd,omitzero"`
	LoadBalancer LoadBalancer `json:"loadBalancer,omitzero"`
	// KubeVIP is nil unless it is among the static pods, and serves the control plane.
	KubeVIP *KubeVIP `json:"kubeVIP,omitempty"`

	// Software has containerd, runc and cni-plugins, only with --software.
	Software map[string]Program `json:"software,omitempty"`
	// Snapshots are the flags of the timer that saves them, if it is active.
	Snapshots []string `json:"snapshots,omitempty"`
	Disks     Disks    `json:"disks,omitzero"`
	// Renewal are the flags of the timer that renews certificates.
	Renewal []string `json:"renewal,omitempty"`
	// Defaults has the state of each timer that hosts get by default, by the name of the default.
	Defaults map[string]DefaultState `json:"defaults,omitempty"`

	// Files has the SHA-256, in hexadecimal, of each file that was asked for and exists.
	Files map[string]string `json:"files,omitempty"`
	// Modes has their permissions, such as "0644".
	Modes map[string]string `json:"modes,omitempty"`
	// Readers has the components that read each file that was asked for, or would if it existed.
	Readers map[string][]string `json:"readers,omitempty"`
	// Unread are the files that have changed since one of their readers started.
	Unread []string `json:"unread,omitempty"`
	// Damage is what --diagnose has found.
	Damage []Damage `json:"damage,omitempty"`
	// FailingServices are known only with --diagnose.
	FailingServices []FailingService `json:"failingServices,omitempty"`
	// IgnoredRegistries says why containerd does not use hactl's registry settings, only with --diagnose.
	IgnoredRegistries string `json:"ignoredRegistries,omitempty"`
	// Changes are the lines of files that have changed since their readers last worked, only with --diagnose.
	Changes []string `json:"changes,omitempty"`
	// Unfit is what preflight would refuse if this node were new, only with --diagnose.
	Unfit []string `json:"unfit,omitempty"`
	// Recorded says that hactl node remember would write nothing. Only a diagnosis tells.
	Recorded bool `json:"recorded,omitempty"`
	// Shared are the intact files that other hosts may have lost, only with --diagnose.
	Shared []string `json:"shared,omitempty"`
	// Problems lists what could not be read. A machine with problems may not be as bare as
	// the other fields suggest.
	Problems []string `json:"problems,omitempty"`
}

// Pending is an operation that has begun on a machine, and has not ended.
type Pending struct {
	// Operation is its name in docs/state.md, and Mark the file that shows it.
	Operation string `json:"operation"`
	Mark      string `json:"mark"`
	// Unreadable says why the mark cannot be used, if it is empty, damaged or from a later release.
	Unreadable string `json:"unreadable,omitempty"`
	// Finish ends the operation. It has no command if the interrupted one must run again.
	Finish faults.Action `json:"finish"`
}

// Resources decide whether a machine can become a node. What is not known is zero.
type Resources struct {
	CPUs      int `json:"cpus,omitempty"`
	MemoryMiB int `json:"memoryMiB,omitempty"`
	// DiskMiB is the size of the disk for images, and FreeMiB what is free there. Both are
	// measured only before a kubelet is installed.
	DiskMiB int `json:"diskMiB,omitempty"`
	FreeMiB int `json:"freeMiB,omitempty"`
	// OwnThresholds says that the machine's settings for a kubelet may replace the cluster's eviction thresholds.
	OwnThresholds bool `json:"ownThresholds,omitempty"`
	// CgroupV1 says that the machine does not use cgroup v2.
	CgroupV1 bool `json:"cgroupV1,omitempty"`
	// MissingControllers are the cgroup controllers that a kubelet needs, and that are off.
	MissingControllers []string `json:"missingControllers,omitempty"`
	// Ignored are the preflight checks that the machine's own settings ignore.
	Ignored []string `json:"ignored,omitempty"`
}

// Cluster is what a control plane's admin.conf says.
type Cluster struct {
	Name string `json:"name,omitempty"`
	// Server is a URL.
	Server string `json:"server,omitempty"`
}

// Kubelet describes a machine's kubelet.
type Kubelet struct {
	// Running is the version of the process, Installed that of the binary that would start next.
	Running   string `json:"running,omitempty"`
	Installed string `json:"installed,omitempty"`
	// Packaged says that hactl does not replace the binary, because it is not in /usr/local/bin.
	Packaged bool `json:"packaged,omitempty"`
	// Expired says that the client certificate of kubelet.conf has expired, or is missing or unreadable.
	Expired bool `json:"expired,omitempty"`
	// Server is the URL in kubelet.conf.
	Server string `json:"server,omitempty"`
}

// Etcd describes a machine's own member of etcd.
type Etcd struct {
	HasData bool `json:"hasData,omitempty"`
	// Installed is the version of the binary, where etcd is a service.
	Installed string `json:"installed,omitempty"`
	// Packaged says that hactl does not replace that binary, because it is not in /usr/local/bin.
	Packaged bool `json:"packaged,omitempty"`
	// Service says that another installer runs the member as etcd.service.
	Service bool `json:"service,omitempty"`
	// StaticPod says that the member has a manifest.
	StaticPod bool `json:"staticPod,omitempty"`
	// ClusterID is in hexadecimal.
	ClusterID string `json:"clusterID,omitempty"`
	// MemberID is in hexadecimal, too.
	MemberID string `json:"memberID,omitempty"`
	// Voters is the number of voting members that it lists, and Quorum says that most of them answer as members of its
	// cluster. Misaddressed says that it lists itself with another peer URL than it has, so that none can join it. All
	// three are known only with --etcd-log.
	Voters       int  `json:"voters,omitempty"`
	Quorum       bool `json:"quorum,omitempty"`
	Misaddressed bool `json:"misaddressed,omitempty"`
	// Term and Index are the end of the log, only with --etcd-log.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
	// Members are those that it lists, only with --etcd-log. There are none if that is not known.
	Members []EtcdMember `json:"members,omitempty"`
	// Extent is known only with --etcd-data.
	Extent *Extent `json:"extent,omitempty"`
	// Recovering says that hactl recover was interrupted here.
	Recovering bool `json:"recovering,omitempty"`
	// History is nil on a machine that knows of no recovery.
	History *history.History `json:"history,omitempty"`
}

// LoadBalancer describes the HAProxy or nginx that hactl has set up on a machine.
type LoadBalancer struct {
	Installed bool `json:"installed,omitempty"`
	// Running includes Keepalived, if hactl has set that up.
	Running bool `json:"running,omitempty"`
	// Enabled says that at least one of its services runs, or starts at boot.
	Enabled bool `json:"enabled,omitempty"`
	// Outdated says that one of its files has a flaw of an earlier hactl.
	Outdated bool `json:"outdated,omitempty"`
	// Servers are NAME=ADDRESS:PORT.
	Servers []string `json:"servers,omitempty"`
	// Port is where it listens, and VirtualIP the address that Keepalived holds for it.
	Port      uint16 `json:"port,omitempty"`
	VirtualIP string `json:"virtualIP,omitempty"`
	// OtherPorts are served as well, while the endpoint changes its port.
	OtherPorts []uint16 `json:"otherPorts,omitempty"`
	// RouterID is that of Keepalived's VRRP group. RouterIDTaken says that a host which is no node hears
	// another group with that ID; the status of a control plane says so itself.
	RouterID      int  `json:"routerID,omitempty"`
	RouterIDTaken bool `json:"routerIDTaken,omitempty"`
}

// Ports returns Port and OtherPorts.
func (lb LoadBalancer) Ports() []uint16 { return append([]uint16{lb.Port}, lb.OtherPorts...) }

// Serves reports whether a port is one of Ports.
func (lb LoadBalancer) Serves(port uint16) bool { return slices.Contains(lb.Ports(), port) }
