package diagnosis

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// ofNode returns the damage of a host's Node, which only the API can tell.
func (d *Diagnosis) ofNode(h spec.Host) []nodeinfo.Damage {
	if d.Status == nil {
		return nil
	}
	found := func(c nodeinfo.Condition, r nodeinfo.Remedy, evidence ...string) []nodeinfo.Damage {
		join := RepairCommand // for a machine that the cluster still lists
		if c == nodeinfo.Missing {
			join = "hactl cluster apply"
		}
		fixes := faults.Offer(
			faults.Operator.Run("to let it join again", advice.On(h.Name, "hactl reset --force")),
			faults.Operator.Run("and then", join))
		return []nodeinfo.Damage{{
			Node: h.Name, Kind: nodeinfo.KindNode, Thing: "Node " + h.Name, Condition: c,
			Evidence: evidence, Remedies: []nodeinfo.Remedy{r},
			Fix: fixes,
		}}
	}
	i := slices.IndexFunc(d.Status.Nodes.Items, func(n health.Node) bool { return n.Name == h.Name })
	switch {
	case i < 0:
		return found(nodeinfo.Missing, nodeinfo.Register, "the host has joined, but the cluster does not list it")
	case h.Role == spec.ControlPlane && !d.Status.Nodes.Items[i].ControlPlane():
		return found(nodeinfo.Unlabeled, nodeinfo.Register, "it lacks "+config.ControlPlaneRole)
	case len(d.LostLabels(h)) > 0:
		return found(nodeinfo.Unlabeled, nodeinfo.Relabel, "it lacks "+strings.Join(d.LostLabels(h), ", "))
	}
	return nil
}

// LostLabels returns the labels and taints that apply has given a Node, and that it no longer has.
// One with another value is someone's change.
func (d *Diagnosis) LostLabels(h spec.Host) []string {
	node, listed := d.Nodes[h.Name]
	return where(d.Spec.Labeling(h).Lasting, func(entry string) bool {
		_, hasKey := labeling.Find(labeling.Of(node), entry)
		return listed && !hasKey && slices.Contains(d.LabelRecord[h.Name].Lasting, entry)
	})
}

// ofEmptied returns the damage of a machine that has been reset or reinstalled, although the cluster still lists it.
func (d *Diagnosis) ofEmptied(h spec.Host) []nodeinfo.Damage {
	if !h.Role.IsNode() || !d.isEmpty(h) || !d.isListed(h) {
		return nil
	}
	damage := nodeinfo.Damage{
		Node:      h.Name,
		Kind:      nodeinfo.KindMachine,
		Thing:     "everything that made it a node",
		Condition: nodeinfo.Missing,
		Evidence:  []string{"the cluster lists it, but the machine has been reset or reinstalled"},
	}
	// A strict cluster admits nobody without a token, which a worker does not get on its own word.
	canLend := d.Signer(h).Name != "" && d.Spec.Cluster.NodeIdentity != config.IdentityStrict
	if h.Role == spec.ControlPlane || canLend {
		damage.Remedies = []nodeinfo.Remedy{nodeinfo.Join}
	} else {
		damage.Fix = faults.Words("if you trust the machine with a token: hactl cluster apply --lost " + h.Name)
	}
	return []nodeinfo.Damage{damage}
}

// isEmpty reports whether a host has nothing of a cluster, and no command is running there.
func (d *Diagnosis) isEmpty(h spec.Host) bool {
	f := d.Hosts[h.Name]
	return f != nil && f.Busy == "" && (&view.HostState{Facts: *f}).Bare()
}

// isListed reports whether the cluster has a Node with a host's name, address and role. It may also be the
// placeholder of an interrupted repair, which has no address.
func (d *Diagnosis) isListed(h spec.Host) bool {
	return d.Status != nil && slices.ContainsFunc(d.Status.Nodes.Items, func(n health.Node) bool {
		isPlaceholder := n.Address == ""
		hasRole := n.ControlPlane() == (h.Role == spec.ControlPlane)
		isSameMachine := n.Address == h.Address.String() && hasRole
		return n.Name == h.Name && (isPlaceholder || isSameMachine)
	})
}
