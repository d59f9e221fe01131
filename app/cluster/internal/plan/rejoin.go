package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// IdentityKey is the file by which a Node knows its machine. A reset keeps it.
const IdentityKey = config.KubernetesDir + "/node/identity.key"

// ofEmptied returns the damage of a machine that has lost all of its node, although the cluster
// still lists it at that address.
func (d *Diagnosis) ofEmptied(h spec.Host) []nodeinfo.Damage {
	f := d.Hosts[h.Name]
	if f == nil || d.Status == nil || !h.Role.IsNode() || f.Busy != "" || !(&HostState{Facts: *f}).bare() {
		return nil
	}
	listed := slices.ContainsFunc(d.Status.Nodes.Items, func(n health.Node) bool {
		return n.Name == h.Name && n.Address == h.Address.String() && n.ControlPlane() == (h.Role == spec.ControlPlane)
	})
	if !listed {
		return nil
	}
	damage := nodeinfo.Damage{
		Node: h.Name, Kind: nodeinfo.KindMachine, Thing: "everything that made it a node", Condition: nodeinfo.Missing,
		Evidence: []string{"the cluster lists it, but the machine has been reset or reinstalled"},
		Fix:      []string{"if you trust the machine: hactl cluster apply --lost " + h.Name},
	}
	// A strict cluster admits nobody without a token, which a worker does not get on its own word.
	canLend := d.signer(h).Name != "" && d.Spec.Cluster.NodeIdentity != config.IdentityStrict
	if h.Role == spec.ControlPlane || canLend {
		damage.Remedies = []nodeinfo.Remedy{nodeinfo.Join}
	}
	return []nodeinfo.Damage{damage}
}

// joinAgain is the last remedy, for machines that have nothing left to mend.
func (r *repairer) joinAgain() {
	hosts := where(r.present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Join)
	})
	if len(hosts) == 0 {
		return
	}
	const reason = "it has lost everything that made it a node"
	cluster := r.state.Cluster.Config
	r.add(Stage{Name: "prepare", Pace: Parallel}, tasks(hosts, reason, func(h spec.Host) []Step {
		return slices.Concat(r.install(h), r.writeFiles(h), r.setUp(h, cluster))
	})...)
	// A worker that is still the same machine keeps its Node, with the labels that others have set.
	replaced := where(hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane || r.facts(h).Files[IdentityKey] == ""
	})
	r.add(Stage{Name: "remove lost", Pace: Serial}, tasks(replaced, reason, func(h spec.Host) []Step {
		return []Step{r.releasingVolumes(r.forgetAfterReset(h), h)}
	})...)

	planes := where(hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane })
	r.Endpoint = r.joinEndpoint(cluster)
	r.admit(planes)
	workers := where(hosts, func(h spec.Host) bool { return h.Role == spec.Worker })
	r.add(Stage{Name: "join", Pace: Parallel}, tasks(workers, reason, r.joinWithLoan)...)
}

// joinWithLoan returns the steps of a join without a token, which could get a worker the certificate of any node.
func (r *repairer) joinWithLoan(h spec.Host) []Step {
	loan := r.loan(h)
	loan.Path = spec.DiscoveryFile
	input := r.encoded(kubeadm.EncodeJoin(r.spec.Join(h, spec.Invitation{})))
	return []Step{loan, joinCommand(h).reading(input), removeFile(h, loan.Path)}
}
