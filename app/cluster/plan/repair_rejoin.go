package plan

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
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
	if !r.knowsConfig() {
		return
	}
	for _, h := range r.Present(spec.ControlPlane, spec.Worker) {
		if !needs(r.found.OfHost(h), nodeinfo.Join) {
			continue
		}
		if err := cmp.Or(r.judgeEmptied(h), r.judgeMembers(h)); err != nil {
			fault := failure.AsFault(err)
			r.skip(h.Name+" cannot join again", fault.Error(), append(fault.Fixes.Texts(), "then repair again")...)
		}
	}
}

// knowsConfig reports whether the cluster has told its configuration, without which nothing joins.
func (r *repairer) knowsConfig() bool { return r.State.Cluster != nil && r.State.Cluster.Config != nil }

// mayRejoin reports whether an emptied host can join in this round.
func (r *repairer) mayRejoin(h spec.Host) bool {
	return r.knowsConfig() && r.judgeEmptied(h) == nil && len(r.blockers(h)) == 0
}

// judgeEmptied returns why the machine of an emptied host is unfit to be a node.
func (r *repairer) judgeEmptied(h spec.Host) error {
	if err := skewOf(r.View, h, r.lead).judge(); err != nil {
		return err
	}
	if err := r.judgeFitness(h, r.State.Cluster.Config); err != nil {
		fault := failure.AsFault(err) // apply changes no setting while the cluster lists an emptied host
		return fault.With(faults.Say("to change a setting of the cluster for it, first remove it: set absent: true, and run hactl cluster apply --lost " + h.Name))
	}
	if r.isSameMachine(h) { // its CNI files are from this cluster
		return nil
	}
	return r.judgeCNIFiles(h)
}

// judgeMembers returns an error if a member of etcd that this round does not treat keeps a host from joining.
func (r *repairer) judgeMembers(h spec.Host) error {
	var down []string
	for _, m := range r.blockers(h) {
		if name := r.hostOf(m).Name; name == "" || len(r.damageOf(name)) == 0 {
			down = append(down, textfile.Foreign(cmp.Or(m.Name, m.Address)))
		}
	}
	if len(down) == 0 {
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd admits no member beside those that are down", nil, "first see to "+report.Names(down, report.Most))
}

// blockers returns the members of etcd that keep a host from joining: those that are down and are not replaced along with it,
// unless etcd can do without them. A remedy for one of them may fail, so only a later round can count on it.
func (r *repairer) blockers(h spec.Host) []health.Member {
	if h.Role != spec.ControlPlane || !r.Stacked() {
		return nil
	}
	members := r.State.Cluster.Status.Etcd.Members
	down := where(members, func(m health.Member) bool {
		other := r.hostOf(m)
		isEmptied := !other.Absent && r.Facts(other) != nil && needs(r.found.OfHost(other), nodeinfo.Join)
		isReplaced := isEmptied && r.judgeEmptied(other) == nil
		return m.Error != "" && !isReplaced
	})
	if admitsBeside(where(members, func(m health.Member) bool { return m.Error == "" }), down) {
		return nil
	}
	return down
}

// lenientEtcd is the first version that admits a member while another one is down.
var lenientEtcd = version.MajorMinor(3, 7)

// admitsBeside reports whether etcd takes one more member although some are down.
func admitsBeside(up, down []health.Member) bool {
	isStrict := func(m health.Member) bool {
		v, err := version.ParseGeneric(m.Version)
		return err != nil || v.LessThan(lenientEtcd)
	}
	hasLearner := slices.ContainsFunc(slices.Concat(up, down), func(m health.Member) bool { return m.Role == health.Learner })
	keepsQuorum := len(up) > len(down)+1 // even if the new one never starts
	return !slices.ContainsFunc(up, isStrict) && !hasLearner && keepsQuorum
}

func (r *repairer) hostOf(m health.Member) spec.Host {
	if h, listed := r.HostOfMember(m); listed {
		return h
	}
	return r.HostNamed(m.Name) // etcd may have a network of its own
}

// isSameMachine reports whether an emptied host was only reset.
func (r *repairer) isSameMachine(h spec.Host) bool { return r.Facts(h).Files[IdentityKey] != "" }

// needsNewNode is false for a worker that is still the same machine. That keeps its Node, with the labels that
// others have set.
func (r *repairer) needsNewNode(h spec.Host) bool {
	return h.Role == spec.ControlPlane || !r.isSameMachine(h)
}

// joinWithoutToken returns the steps with which a worker joins on a short-lived certificate of its own name, which
// a control plane lends it. With a token, it could get the certificate of any node.
func (r *repairer) joinWithoutToken(h spec.Host) []step.Step {
	loan := r.loan(h)
	loan.Path = spec.DiscoveryFile
	input := r.encoded(kubeadm.EncodeJoin(r.Spec.Join(h, spec.Invitation{})))
	return []step.Step{loan, joinCommand(h).Reading(input), removeFile(h, loan.Path)}
}
