package health

import (
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// restoreNode registers a control plane's Node again, with its role and identity. Unlike a whole
// init or join, it needs no token, and works after upgrades and manual changes.
const restoreNode = "hactl init phase mark-control-plane && hactl init phase register-identity"

// planes finds control planes that the cluster does not know as such. A kubelet registers a
// deleted Node again when it restarts, but cannot give it the role. Without stacked etcd, only
// this node is checked.
func (r *Report) planes() (list []faults.Finding) {
	if r.Nodes.Error != "" {
		return nil
	}
	add := func(name, what string) {
		list = append(list, faults.Finding{Code: faults.RoleLost, Node: name, What: name + " runs a control plane, but " + what}.With(
			faults.RunOn(name, "on "+name, restoreNode),
			faults.Say("if its init or join was interrupted, run that again instead")))
	}
	const unmarked = "its Node lacks the label " + config.ControlPlaneRole + ", so it counts as a worker"
	if !r.Etcd.External && len(r.Etcd.Members) > 0 && len(r.Nodes.Items) > 0 {
		for _, m := range r.Etcd.Members {
			marked := slices.ContainsFunc(r.Nodes.Items, func(n Node) bool { return runsOn(m, n) && n.ControlPlane() })
			if m.Role != Learner && r.hasNode(m) && !marked { // member reports the others
				add(m.Title(), unmarked)
			}
		}
		return list
	}
	if !slices.ContainsFunc(r.APIServers.Items, func(s APIServer) bool { return s.Name == r.Node && s.State == OK }) {
		return nil
	}
	switch i := slices.IndexFunc(r.Nodes.Items, func(n Node) bool { return n.Name == r.Node }); {
	case i < 0:
		add(r.Node, "the cluster has no Node of that name")
	case !r.Nodes.Items[i].ControlPlane():
		add(r.Node, unmarked)
	}
	return list
}
