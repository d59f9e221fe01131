// Package clustertest has simulated hosts, for tests only. They implement the port remote, read
// the real configuration files, answer with the real result types, and refuse what real nodes
// refuse. Commands that change something take a second, so tests run in a synctest bubble.
package clustertest

import (
	"fmt"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// World is a set of machines with at most one cluster. Tests may use its fields between runs,
// and within Before and Meanwhile.
type World struct {
	// IsForeign says that another tool has created the cluster.
	IsForeign bool
	Machines  map[string]*Machine // by name
	// Config is nil until there is a cluster.
	Config *config.Cluster
	// IsSigned says that the timers of outdated nodes would apply Config.
	IsSigned bool
	Nodes    map[string]*Node
	// Members are those of etcd, stacked or not.
	Members map[string]bool
	// Data stands for what they have stored. Snapshots and recoveries carry it; see DataOf.
	Data string
	// Learner is the host whose interrupted join has left a learner, "" for none.
	Learner string
	Tokens  map[string]string // descriptions by ID

	// Applications are the pods on the Nodes, at first none.
	Applications *draintest.Cluster

	// Flannel is the version of hactl's own pod network.
	Flannel string
	// Guard has the settings of its rules against strangers.
	Guard vxlanguard.Settings
	// ServiceRangesChanged says that those rules lack a ServiceCIDR.
	ServiceRangesChanged bool
	// Policies is its policy controller.
	Policies Policies
	// Unpublished are the versions of etcd and of the runtime that no host can download. HarmfulVersion is
	// another BreaksPods.
	Unpublished    []string
	HarmfulVersion string
	// NodeDNS is what status says of the DNS pods of the nodes. Their phase ends the differences.
	NodeDNS *nodeinfo.NodeDNS
	// Releases have the labels of each latest revision, by NAMESPACE/NAME.
	Releases map[string]map[string]string
	// Deployed has what is in effect of each, and Objects those of manifests, by "KIND NAMESPACE/NAME".
	Deployed map[string]Release
	Objects  map[string]Object
	// Unscheduled has the scheduler's reason for each pod that no node takes, by NAMESPACE/NAME.
	Unscheduled map[string]string
	// ProxyServer is where kube-proxy reaches the API, "" for the endpoint.
	ProxyServer string
	// Bucket has the objects that all hosts reach, by URL.
	Bucket map[string]string
	// LabelRecord is the data of the ConfigMap with the Nodes' labels and taints.
	LabelRecord string

	// LeaseHolder is the host that has last had the address of kube-vip; see Holder.
	LeaseHolder string

	// Damage is that of the cluster's objects.
	Damage []nodeinfo.Damage

	// Diagnosis changes each status that looks for damage, before its verdict; it may be nil.
	Diagnosis func(*health.Status)

	// Instant makes commands take no time.
	Instant bool
	// Reworded gives the answers of the hosts other texts, but the same codes.
	Reworded bool
	// Slow makes status run out of time, unless it has --timeout.
	Slow bool
	// Drops makes a request to an endpoint that leads nowhere time out, as at an address that no machine has.
	Drops bool
	// Borrowed gives the address of such an endpoint to a control plane, whose API server answers that it is not ready.
	Borrowed bool
	// FailingVersion is a release with which node update cannot start a pod, so that it rolls back by itself.
	FailingVersion string
	// Before is called before each command. Its error fails the command.
	Before func(m *Machine, command string) error
	// Halfway is the same for the middle of a recovery, a reset and a join, which then leave their work half done.
	Halfway func(m *Machine, command string) error
	// SealsPods encrypts the pods in the data with a key that no host has.
	SealsPods bool
	// Forgetful makes recoveries leave no record, as those of earlier releases.
	Forgetful bool
	// After is called after each change, and when a machine has gone down for a reboot.
	After func(change string)
	// DrainCheck stands for the shell that runs a drain check. Without it, each check passes.
	DrainCheck func(script, node string) (output string, code int)
	// Names has the addresses of each name that hosts can resolve, separated by spaces.
	Names map[string]string
	// Calls are all commands. Changes are those that changed something, as "HOST: COMMAND".
	Calls   [][]string
	Changes []string
	// Checked has the nodes of each check, separated by commas.
	Checked []string
	// MostDown is the largest number of nodes of a role that were restarting at once.
	MostDown map[nodeinfo.Role]int

	mu            sync.Mutex
	revisions     map[string]revision // by "NAMESPACE/NAME NUMBER"
	brokenBy      string              // the release that breaks Services
	byAddress     map[string]*Machine
	down          map[nodeinfo.Role]int
	etcdID        string
	former        map[string]formerEtcd // by ID
	sharedRecords []byte                // the records of recoveries in the present etcd
	nodesIn       map[string][]string   // the Nodes of the snapshots, by their data
	progress      map[string]progress   // of each etcd cluster, by ID
	serial        int
	change        *keyChange
	created       time.Time
	founder       string // the address of the first control plane
	previous      string // the URL of the endpoint before its last change
	ca            string
	planes        map[string]bool          // addresses that control planes have had
	fronted       map[config.HostPort]bool // and those that load balancers have served
	outcome       string                   // of the last CA rotation
	objects       map[string]bool          // the pod network and the manifests

	pods statefulPods
	// unregistered are the machines whose kubelets have started, and have not reached an API server since.
	unregistered []*Machine
	configIn     map[string]config.Cluster // the configurations of the snapshots, by their data

	manifests map[string]*holders.KubeVIP // of static pods, by their content
}

// Machine is one host.
type Machine struct {
	nodeinfo.Facts
	// RefusesTimers says that it cannot run the services of hactl, and HasExternalCA that it lacks the key of the CA.
	RefusesTimers, HasExternalCA bool
	Disk                         map[string]string
	Off                          bool
	// LoginError refuses each login, and Logins counts the attempts.
	LoginError error
	Logins     int
	// DiskFull fails each upload, and MemberDown stops only its etcd.
	DiskFull, MemberDown bool
	// KubeVIPExits makes its kube-vip exit after each start.
	KubeVIPExits bool
	// MemberSlow makes its member miss the usual time limit of other hosts' questions.
	MemberSlow bool
	// CutFrom is a host whose member its own cannot reach, or "". Both still reach all others.
	CutFrom string
	// Spoil changes the files that leave it; it may be nil.
	Spoil func(content string) string
	// Lie changes the facts that it reports; it may be nil.
	Lie func(*nodeinfo.Facts)
	// Hinder is called before each command and each upload, and may be nil. If it returns ErrStall, that
	// exchange never ends by itself; any other error fails it.
	Hinder func(exchange string) error
	// Received has the input of each command, and the content of each upload.
	Received []string
	// BeyondRepair makes each remedy for its Damage fail.
	BeyondRepair bool
	// Broken keeps its Node from being Ready, and fails its restarts.
	Broken bool
	// StaysOff keeps it from coming back after a reboot.
	StaysOff bool
	Boots    int
	// CPU is the number of its cores; zero means four.
	CPU     int64
	Expired bool // its certificates
	Support nodeinfo.Support
	// MemberName is the one that another installer has given its etcd member, or "" for the host's.
	MemberName string
	// EtcdVersion is what node prepare has installed.
	EtcdVersion string
	// Closed is the traffic that does not reach it, and Breaks the kind of path that fails on it.
	Closed     []firewall.Opening
	Breaks     check.Kind
	ClockAhead time.Duration

	// HasTraces says that its files show a recovery.
	HasTraces bool
	Remembers Memories
	Pods      []Pod

	// Settings are those in effect.
	Settings nodeinfo.Settings

	pods              podMemories
	patches           string
	previous          map[string]nodeinfo.Program
	listens           []uint16
	heard             []trynetwork.Traffic
	prepared, stopped bool
	resetting         bool
	behind            *held  // nil if its member has all data of its cluster
	restoring         string // the snapshot of an unfinished restore
	spareLastRun      string // in memory
	holder            string
	heldOver          *link  // the holder's connection
	lapse             func() // ends the holder's command
	linked            string // the upload that is installed
	links             map[*link]bool
}

// Node is a Node object.
type Node struct {
	// Drained means that hactl has cordoned it, and Cordoned that someone else has.
	Drained, Cordoned bool
	// Volumes is the number of those that are attached.
	Volumes     int
	Outdated    bool // it has a previous configuration
	Annotations map[string]string
	Labels      map[string]string
	Taints      []corev1.Taint
	Created     time.Time

	controlPlane bool
	vacant       bool // no kubelet has had it yet
	// hasOtherTrust says that its configuration and the cluster's differ in whether kubelets are verified.
	hasOtherTrust bool
}

// NewWorld returns a world without machines.
func NewWorld() *World {
	w := &World{
		Machines: map[string]*Machine{}, Nodes: map[string]*Node{}, Members: map[string]bool{}, Tokens: map[string]string{},
		MostDown: map[nodeinfo.Role]int{}, down: map[nodeinfo.Role]int{},
		byAddress: map[string]*Machine{}, objects: map[string]bool{},
		Releases: map[string]map[string]string{}, Deployed: map[string]Release{}, Objects: map[string]Object{}, revisions: map[string]revision{},
		Names: map[string]string{}, planes: map[string]bool{}, fronted: map[config.HostPort]bool{},
		ca: "sha256:" + Sum("the cluster's CA"), former: map[string]formerEtcd{}, nodesIn: map[string][]string{},
		manifests: map[string]*holders.KubeVIP{}, progress: map[string]progress{},
	}
	w.Applications = &draintest.Cluster{Lock: &w.mu, Nodes: worldNodes{w}}
	return w
}

// NewNeighbor returns a world whose machines, CA and etcd differ from those of NewWorld.
func NewNeighbor() *World {
	w := NewWorld()
	w.serial, w.ca = 1<<20, "sha256:"+Sum("the neighbor's CA")
	return w
}

func (w *World) changed(change string) {
	w.reconcile()
	w.replicate()
	if len(w.Applications.Apps) > 0 {
		w.Applications.Advance()
	}
	if w.After != nil {
		w.After(change)
	}
}

// Meanwhile changes the world from outside of Before and Hinder, while a run or its timers may be at work.
func (w *World) Meanwhile(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// Install adds a bare machine, or wipes one.
func (w *World) Install(name, address string) {
	m := &Machine{Disk: map[string]string{}, links: map[*link]bool{}, Facts: nodeinfo.Facts{
		Hostname: name, Addresses: []string{address}, Arch: "amd64", Role: nodeinfo.None, Modes: map[string]string{},
		MachineID: w.newID(), BootID: w.newID(), BootTime: time.Now().Add(-time.Hour),
	}}
	w.Machines[name], w.byAddress[address] = m, m
}

func (w *World) newID() string {
	w.serial++
	return fmt.Sprintf("%06x", w.serial)
}

// votes reports whether a machine runs a member of the current etcd.
func (w *World) votes(m *Machine) bool {
	return m.runs() && !m.MemberDown && w.Members[m.Hostname] && m.Etcd.ClusterID == w.etcdID
}

func (m *Machine) runs() bool {
	isHalfDone := m.resetting || m.Etcd.Recovering
	isUp := !m.Off && !m.stopped
	isSetUp := m.Role != nodeinfo.None && !isHalfDone
	return isUp && isSetUp && !m.Expired && !m.hasMoved()
}

// MayFail returns how many more members etcd can lose; it is negative without a quorum.
func (w *World) MayFail() int {
	n := -(len(w.Members)/2 + 1)
	for name := range w.Members {
		if w.votes(w.Machines[name]) {
			n++
		}
	}
	return n
}

func (w *World) allVote() bool { return w.MayFail() == (len(w.Members)-1)/2 }

// admitsPlane reports whether etcd lets a control plane join. Since 3.7, it needs only those members that make a quorum
// with the new one.
func (w *World) admitsPlane() bool {
	voting := w.MayFail() + len(w.Members)/2 + 1
	isLenient := w.Config.Etcd.External == nil && strings.HasPrefix(w.Config.EtcdTag(), "3.7.")
	return w.allVote() || isLenient && voting > (len(w.Members)+1)/2
}

// serves reports whether a machine's API server works.
func (w *World) serves(m *Machine) bool {
	if m.Role == nodeinfo.ControlPlane && m.runsApart() {
		return true
	}
	return m.Role == nodeinfo.ControlPlane && m.runs() && w.MayFail() >= 0 && (w.votes(m) || w.Config.Etcd.External != nil)
}

// sleep lets other commands run.
func (w *World) sleep(d time.Duration) {
	w.mu.Unlock()
	defer w.mu.Lock()
	if !w.Instant {
		time.Sleep(d)
	}
}

// disrupt takes a machine out of service for a while.
func (w *World) disrupt(m *Machine, d time.Duration) {
	w.down[m.Role]++
	w.MostDown[m.Role] = max(w.MostDown[m.Role], w.down[m.Role])
	m.stopped = true
	w.sleep(d)
	m.stopped = false
	w.down[m.Role]--
}
