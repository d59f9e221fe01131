package nodeinfo

import (
	"fmt"
	"slices"
)

// DrainForecast is the result of node drain --dry-run, and the input of node await-workloads.
type DrainForecast struct {
	Nodes []Drain `json:"nodes"`
	// Unmatched are the targets of the operator's exceptions that name no workload of the cluster.
	Unmatched []string `json:"unmatched,omitempty"`
}

// Drain is what the drain of one node would do, as the cluster is now.
type Drain struct {
	Node string `json:"node"`
	// Leaves says that the node does not come back.
	Leaves bool `json:"leaves,omitempty"`
	// Workloads are those that have a ready pod on the node.
	Workloads []Workload `json:"workloads,omitempty"`
	// Unmanaged are the pods without a controller, as NAMESPACE/NAME.
	Unmanaged []string `json:"unmanaged,omitempty"`
	// Volumes are those whose only copy is on a node that leaves.
	Volumes []Volume `json:"volumes,omitempty"`
	// Partial says that only a kubelet's credentials were at hand, which show neither other nodes
	// nor their pods. The workloads then count only the pods of this node.
	Partial bool `json:"partial,omitempty"`

	// Daemons are the DaemonSets with a ready pod on the node, which stays there.
	Daemons []Workload `json:"daemons,omitempty"`
	// Others own the node's other pods, such as those of Jobs. Only those with an exception, a mistake or
	// a closed budget are listed.
	Others []Workload `json:"others,omitempty"`
	// Cordoned says that someone else has cordoned the node, so no pod will return to it.
	Cordoned bool `json:"cordoned,omitempty"`
	// BootID is the node's, and Containers has one ID for each pod that stays. After another boot, a pod
	// that still reports such a container is not known to be ready.
	BootID     string   `json:"bootID,omitempty"`
	Containers []string `json:"containers,omitempty"`
}

// Volume is a PersistentVolume.
type Volume struct {
	Name string `json:"name"`
	// Claim is NAMESPACE/NAME.
	Claim string `json:"claim"`
}

// Workload is a Deployment, or any other controller of pods.
type Workload struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
	// Custom says that the controller is not one of Kubernetes' own, so its rules are not known.
	Custom bool `json:"custom,omitempty"`

	// Desired and Ready count its pods in the whole cluster.
	Desired int `json:"desired"`
	Ready   int `json:"ready"`
	// Here is the number of its ready pods on the node, and Movable how many of them another node would take.
	Here    int `json:"here"`
	Movable int `json:"movable"`

	// Obstacle is what keeps it from moving unnoticed, and Detail says more for people.
	Obstacle Obstacle `json:"obstacle,omitempty"`
	Detail   string   `json:"detail,omitempty"`
	// DownNode is the Node that is not Ready, if a Degraded workload lacks a pod there.
	DownNode string `json:"downNode,omitempty"`

	// Allows has its exceptions, and Mistake says why one of its annotations is not understood.
	Allows  Allowance `json:"allows,omitempty"`
	Mistake string    `json:"mistake,omitempty"`
	// Budget names the disruption budgets that allow no eviction even if all its pods are ready.
	Budget string `json:"budget,omitempty"`
	// BudgetManager names the controller that manages one of its disruption budgets, closed or not.
	BudgetManager string `json:"budgetManager,omitempty"`
	// DNSCollision is a budget or an anti-affinity of its pods that does not work with the DNS pods of the nodes.
	DNSCollision DNSCollision `json:"dnsCollision,omitzero"`
	// Spread says that the scheduler counts Nodes to place its pods, also those that are cordoned.
	Spread bool `json:"spread,omitempty"`
	// UID and Generation are those of the controller.
	UID        string `json:"uid,omitempty"`
	Generation int64  `json:"generation,omitempty"`
}

// Obstacle is the code of a reason why the pods of a workload cannot simply move.
type Obstacle string

// The obstacles.
const (
	// Refused means that the API server would not admit a replacement.
	Refused Obstacle = "refused"
	// Pinned means that a volume of the pod is on this node alone.
	Pinned Obstacle = "pinned"
	// Tied means that no other node may take the pod, by its selectors, affinities and tolerations.
	Tied Obstacle = "tied"
	// NoRoom means that the nodes which may take the pod are full, cordoned or not Ready.
	NoRoom Obstacle = "no-room"
	// Degraded means that the workload's other replicas have long not been ready.
	Degraded Obstacle = "degraded"
	// Starting means that its other replicas are not ready yet.
	Starting Obstacle = "starting"
	// Tolerant means that replacements may return to the node, because they tolerate the cordon.
	Tolerant Obstacle = "tolerant"
	// Together means that its pods must share a node with others of this node, so none can go ahead.
	Together Obstacle = "together"
	// Stays means that its pods are not evicted.
	Stays Obstacle = "stays"
)

// Title returns the kind and the name.
func (w Workload) Title() string { return fmt.Sprintf("%s %s/%s", w.Kind, w.Namespace, w.Name) }

// Exposed reports whether all ready pods of the workload are on the node.
func (w Workload) Exposed() bool { return w.Here >= w.Ready }

// Down reports whether the drain would leave the workload without a ready pod, if only for a moment.
func (w Workload) Down() bool {
	switch {
	case !w.Exposed(), w.Obstacle == Starting:
		return false
	case w.Obstacle == Refused, w.Obstacle == Degraded, w.Obstacle == Tolerant, w.Obstacle == Together:
		return true
	}
	return w.Desired <= 1 || w.Movable == 0
}

// All returns the workloads of all kinds.
func (d Drain) All() []Workload { return slices.Concat(d.Workloads, d.Daemons, d.Others) }

// Blocks reports whether the workload forbids the drain.
func (d Drain) Blocks(w Workload) bool { return !w.Allows.Has(d.Needs(w)) }

// Needs returns the narrowest exception with which a workload lets the drain begin. One that has a single
// replica, or is tied to a node that comes back, has chosen to be down with that node.
func (d Drain) Needs(w Workload) Allowance {
	stranded := w.Exposed() && w.Movable == 0
	switch {
	case w.Obstacle == Refused && w.Exposed():
		return MayGoDown.And(NotAwaited)
	case w.Obstacle == Refused:
		return NotAwaited
	case w.Obstacle == Degraded,
		w.Obstacle == NoRoom && stranded && (w.Desired > 1 || d.Leaves),
		w.Obstacle == Tied && stranded && d.Leaves && !w.Custom:
		return MayGoDown
	}
	return ""
}
