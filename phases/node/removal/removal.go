// Package removal takes a node out of the cluster from another node: its
// etcd member, its Node object and its leases. It never touches the node
// itself, and refuses what would cost etcd its quorum.
package removal

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of the phases.
type Task struct {
	API kube.API
	// Etcd is nil if etcd is external: its members are not of nodes.
	Etcd etcd.Cluster
	// Data says whose data of etcd this node has, nil if it has none.
	Data *etcd.Owner
	// Name is the node's, or the peer address of an etcd member that has
	// never started.
	Name string
	// Here are the names and addresses of the node that this runs on.
	Here []string
	// Force removes a node that is alive.
	Force bool
	// PoweredOff says that no pod runs on the node any more, so that its volumes may be detached.
	PoweredOff bool
	// Silent says that the node's etcd member did not answer before it was lost.
	Silent bool
	// Outage asks whether the API works without the node's API server and load balancer. It may be nil.
	Outage func(context.Context) survival.Verdict
	// EtcdLimit is how long etcd may take for a change of membership, and
	// APILimit how long the API server may take for a call; zero means no
	// limit.
	EtcdLimit, APILimit time.Duration

	// Result is what the phases find and do.
	Result Result
}

// Result describes what belonged to the node and what happened to etcd.
type Result struct {
	// Worker says that the node is not a control plane and has no member.
	Worker bool
	// Removal is that of the node's members.
	membership.Removal
	// Objects are those that were deleted: "Node cp-2".
	Objects []string

	addresses []string        // of the node, kept once the Node is gone
	others    map[string]bool // the other nodes
	shared    bool            // one of them has one of the addresses
}

// Phases are those of node remove, in order.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check what belongs to the node, and that the cluster can do without it",
			Reads: []string{"Node NAME", "the members of etcd"},
			Apply: preflight,
		},
		{
			Name: "remove-etcd-member", Title: "remove the node's member from etcd",
			Writes: []string{"the members of etcd"},
			Skip: func(t *Task) string {
				if t.Etcd == nil {
					return "etcd is external"
				}
				return ""
			},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return t.Result.Observe(ctx) },
			Apply:   func(ctx context.Context, t *Task) error { return t.Result.Apply(ctx) },
		},
		{
			Name: "remove-node", Title: "delete the Node object",
			Writes:  []string{"Node NAME"},
			Observe: observeNode, Apply: removeNode,
		},
		{
			Name: "remove-leases", Title: "delete the node's leases",
			Writes: []string{
				"Lease kube-node-lease/NAME",
				"Lease kube-system/apiserver-… of the node",
				"Lease kube-system/" + membership.LeaseName + " if the node holds it",
			},
			Observe: observeLeases, Apply: removeLeases,
		},
	}
}

// call makes one call to the API, and retries it until APILimit.
func (t *Task) call(ctx context.Context, name string, run func(context.Context) error) error {
	return kube.Retry(ctx, t.API, t.APILimit, name, run)
}

// owns compares the name or, without a name, the address: a
// member that has never started has no name. A member whose name is that of
// another node is that node's, whatever its address.
func (t *Task) owns(m etcd.Member) bool {
	if m.Name == t.Name {
		return true
	}
	if t.Result.others[m.Name] {
		return false
	}
	for _, u := range m.PeerURLs {
		host := etcd.HostOf(u)
		if host != "" && host == canonical(t.Name) {
			return !m.Started()
		}
		for _, a := range t.Result.addresses {
			if host == a && !t.Result.shared {
				return true
			}
		}
	}
	return false
}

// node is the Node object with the name of the task.
func (t *Task) node() *corev1.Node {
	n := &corev1.Node{}
	n.Name = t.Name
	return n
}
