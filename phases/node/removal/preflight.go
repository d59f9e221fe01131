package removal

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// preflight collects what the other phases need and refuses what is unsafe,
// before anything is changed.
func preflight(ctx context.Context, t *Task) error {
	if slices.Contains(t.Here, t.Name) {
		return t.isHere()
	}
	node, err := t.look(ctx)
	if err != nil {
		return err
	}
	report, err := t.checkEtcd(ctx)
	if err != nil {
		return err
	}
	own := t.Result.Members
	if node == nil && len(own) == 0 {
		leases, err := t.leases(ctx)
		if err != nil {
			return err
		}
		if len(leases) == 0 { // else an earlier run was interrupted
			return t.unknown(ctx, report)
		}
	}
	t.Result.Worker = node != nil && len(own) == 0 && !isControlPlane(node)
	for _, m := range own {
		if slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(t.Here, etcd.HostOf(u)) }) {
			return t.isHere()
		}
	}
	return t.alive(ctx, node, own)
}

// look returns the node, nil if it does not exist. It stores in the result what
// distinguishes its etcd member from those of the other control planes.
func (t *Task) look(ctx context.Context) (*corev1.Node, error) {
	node := t.node()
	err := t.call(ctx, "Node "+t.Name, func(ctx context.Context) error { return t.API.Get(ctx, node) })
	if apierrors.IsNotFound(err) {
		node, err = nil, nil
	}
	if err != nil {
		return nil, err
	}
	var planes []corev1.Node
	all := &kube.NodeMetaList{} // one that joins has no label yet
	err = t.call(ctx, "the list of nodes", func(ctx context.Context) (err error) {
		if planes, err = roster.Nodes(ctx, t.API); err != nil {
			return err
		}
		return t.API.List(ctx, all, "", "")
	})
	if err != nil {
		return nil, err
	}
	t.Result.others, t.Result.addresses, t.Result.shared = map[string]bool{}, nil, false
	for _, n := range all.Items {
		t.Result.others[n.Name] = n.Name != t.Name
	}
	if node != nil {
		t.Result.addresses = roster.Addresses(node)
	}
	for i := range planes {
		n := &planes[i]
		if n.Name == t.Name {
			continue
		}
		if slices.ContainsFunc(roster.Addresses(n), func(a string) bool { return slices.Contains(t.Result.addresses, a) }) {
			t.Result.shared = true
		}
	}
	return node, nil
}

func isControlPlane(n *corev1.Node) bool {
	_, ok := n.Labels[config.ControlPlaneRole]
	return ok
}

// checkEtcd finds the node's members and refuses to remove what etcd needs. The
// report is empty if etcd is external.
func (t *Task) checkEtcd(ctx context.Context) (etcd.Report, error) {
	t.Result.Removal = membership.Removal{Etcd: t.Etcd, Is: t.owns, Data: t.Data, Limit: t.EtcdLimit, Unsafe: t.unsafe}
	if t.Etcd == nil {
		return etcd.Report{}, nil
	}
	r, err := etcd.ConfirmHealth(ctx, t.Etcd)
	if err != nil {
		return r, faults.CodeFailed.Fault("etcd cannot be asked for its members", err).With(
			faults.Here.Run("run this on a control-plane node whose etcd runs", "crictl ps -a --name etcd"))
	}
	return r, t.Result.Confirm(ctx, r)
}

// unsafe explains etcd.ErrQuorum and etcd.ErrLastVoter.
func (t *Task) unsafe(m etcd.Member, why error) error {
	n := t.Result.VotersBefore
	f := faults.CodeUnsafe.Fault(fmt.Sprintf("etcd would not survive without its member %s", title(m)), why).With(
		faults.Here.Run("first bring back the members that do not answer", "hactl status"),
		faults.Here.Run("or join another control plane", "hactl token create --control-plane"))
	if n > 1 {
		f.Why = fmt.Errorf("%w: %d → %d voting members, of which %d must answer", why, n, n-1, etcd.Quorum(n-1))
	}
	if errors.Is(why, etcd.ErrLastVoter) {
		f.Fixes = faults.Offer(faults.Here.Run("join another control plane first", "hactl token create --control-plane"))
	}
	return f
}

func (t *Task) isHere() error {
	return faults.CodeUsage.Fault(t.Name+" is this node",
		errors.New("a node is removed from another node only if it cannot do so itself")).With(
		faults.Here.Run("", "hactl reset"))
}

// unknown lists the nodes and members that exist.
func (t *Task) unknown(ctx context.Context, r etcd.Report) error {
	list := &kube.NodeMetaList{}
	if err := t.call(ctx, "the list of nodes", func(ctx context.Context) error { return t.API.List(ctx, list, "", "") }); err != nil {
		return err
	}
	var nodes []string
	for _, n := range list.Items {
		nodes = append(nodes, n.Name)
	}
	f := faults.CodeUsage.Fault(fmt.Sprintf("found neither a node nor an etcd member named %q", t.Name), nil,
		"nodes: "+report.Names(nodes, report.Most))
	var members []string
	for _, m := range r.Members {
		members = append(members, title(m.Member))
	}
	if len(members) > 0 {
		f.Fixes = f.Fixes.And("etcd members: " + strings.Join(members, ", "))
	}
	return f
}

// title returns the name of a member, or its address if it has none.
func title(m etcd.Member) string {
	if m.Started() || len(m.PeerURLs) == 0 {
		return m.Name
	}
	return etcd.HostOf(m.PeerURLs[0]) + " (never started)"
}

func canonical(host string) string {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.Unmap().String()
	}
	return host
}
