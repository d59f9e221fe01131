package plan

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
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

// skipUnjoinable names the emptied hosts that cannot join again. Unlike a refusal, that lets the repair of the others go on.
func (r *repairer) skipUnjoinable() {
	for _, h := range r.Present(spec.ControlPlane, spec.Worker) {
		if !needs(r.found.OfHost(h), nodeinfo.Join) {
			continue
		}
		if err := r.judgeRejoin(h); err != nil {
			fault := failure.AsFault(err)
			r.skip(h.Name+" cannot join again", fault.Error(), append(fault.Fixes, "then repair again")...)
		}
	}
}

// judgeRejoin returns why an emptied host cannot join again.
func (r *repairer) judgeRejoin(h spec.Host) error {
	if r.State.Cluster == nil || r.State.Cluster.Config == nil { // nothing joins in this round
		return nil
	}
	if err := r.judgeAsNew(h); err != nil || h.Role != spec.ControlPlane || !r.Stacked() {
		return err
	}
	var down []string
	for _, m := range where(r.State.Cluster.Status.Etcd.Members, r.staysDown) {
		down = append(down, phases.Foreign(cmp.Or(m.Name, m.Address)))
	}
	if len(down) == 0 {
		return nil
	}
	return phases.CodeUnsafe.Fault("etcd admits no member while another one is down", nil, "first see to "+report.Names(down, report.Most))
}

// judgeAsNew returns why hactl cluster apply would refuse a node.
func (r *repairer) judgeAsNew(h spec.Host) error {
	return cmp.Or(skewOf(r.View, h, r.lead).judge(), r.judgeFitness(h, r.State.Cluster.Config), r.judgeCNIFiles(h))
}

// staysDown reports whether a member of etcd does not answer, and the repair has no remedy for its host.
func (r *repairer) staysDown(m health.Member) bool {
	if m.Error == "" {
		return false
	}
	h, listed := r.HostOfMember(m)
	if !listed { // etcd may have a network of its own
		h = r.HostNamed(m.Name)
	}
	if h.Absent || r.Facts(h) == nil {
		return true
	}
	damage := r.found.OfHost(h)
	if needs(damage, nodeinfo.Join) {
		return r.judgeAsNew(h) != nil
	}
	return !slices.ContainsFunc(damage, func(d nodeinfo.Damage) bool { return len(d.Remedies) > 0 })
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
