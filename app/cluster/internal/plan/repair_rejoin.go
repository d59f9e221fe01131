package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// IdentityKey is the file by which a Node knows its machine. A reset keeps it.
const IdentityKey = config.KubernetesDir + "/node/identity.key"

// joinAgain is the last remedy, for machines that have been reset or reinstalled while the cluster still lists
// them. They get their software, lose their old Nodes, and join.
func (r *repairer) joinAgain() {
	hosts := where(r.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Join)
	})
	if len(hosts) == 0 {
		return
	}
	const reason = "it has lost everything that made it a node"
	cluster := r.State.Cluster.Config
	r.add(step.Stage{Name: "prepare", Pace: step.Parallel}, tasks(hosts, reason, func(h spec.Host) []step.Step {
		return slices.Concat(r.install(h), r.writeFiles(h), r.setUp(h, cluster))
	})...)
	replaced := where(hosts, r.needsNewNode)
	r.add(step.Stage{Name: "remove lost", Pace: step.Serial}, tasks(replaced, reason, r.replaceNode)...)

	planes := where(hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane })
	r.Endpoint = r.joinEndpoint(cluster)
	r.admit(planes)
	workers := where(hosts, func(h spec.Host) bool { return h.Role == spec.Worker })
	r.add(step.Stage{Name: "join", Pace: step.Parallel}, tasks(workers, reason, r.joinWithoutToken)...)
}

// needsNewNode is false for a worker that is still the same machine. That keeps its Node, with the labels that
// others have set.
func (r *repairer) needsNewNode(h spec.Host) bool {
	return h.Role == spec.ControlPlane || r.Facts(h).Files[IdentityKey] == ""
}

// joinWithoutToken returns the steps with which a worker joins on a short-lived certificate of its own name, which
// a control plane lends it. With a token, it could get the certificate of any node.
func (r *repairer) joinWithoutToken(h spec.Host) []step.Step {
	loan := r.loan(h)
	loan.Path = spec.DiscoveryFile
	input := r.encoded(kubeadm.EncodeJoin(r.Spec.Join(h, spec.Invitation{})))
	return []step.Step{loan, joinCommand(h).Reading(input), removeFile(h, loan.Path)}
}
