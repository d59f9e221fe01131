package plan

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/report"
)

// EtcdMovedOut exists on a control plane whose member has left etcd, until its data is moved aside.
const EtcdMovedOut = config.ManifestsDir + "/.etcd-moved-out.yaml"

// A move has three parts: the new members join, the configuration changes, and the old members leave.
// Each is planned from what the hosts report, so a move continues, or turns back, from any point.

// wantsEtcdHosts reports whether the file gives etcd to its hosts with that role.
func (b *builder) wantsEtcdHosts() bool { return len(b.spec.Present(spec.Etcd)) > 0 }

// wantsStacked reports whether the file gives etcd to the control planes. One that says nothing of
// etcd leaves an external one where it is.
func (b *builder) wantsStacked() bool {
	listed := slices.ContainsFunc(b.spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd })
	return b.spec.Stacked() && (b.spec.LocalEtcd || listed)
}

// movesEtcd reports whether the cluster's configuration has yet to change for a move.
func (b *builder) movesEtcd() bool {
	c := b.state.Cluster
	if c == nil || c.Config == nil || c.Config.Datastore != nil || b.intent != converge {
		return false
	}
	return b.stacked() && b.wantsEtcdHosts() || !b.stacked() && b.wantsStacked()
}

// memberOn returns the member of etcd that runs on a control plane, nil if there is none.
func (b *builder) memberOn(h spec.Host) *health.Member {
	members := b.state.Cluster.Status.Etcd.Members
	if i := slices.IndexFunc(members, func(m health.Member) bool { return m.Address == h.Address.String() }); i >= 0 {
		return &members[i]
	}
	return nil
}

// checkMove refuses a move together with other changes of the control planes, and lets one of them
// judge etcd before anything changes.
func (b *builder) checkMove() {
	if !b.movesEtcd() {
		if !b.stacked() && b.spec.Stacked() && b.state.Cluster.Config.Datastore == nil {
			b.note("etcd stays external; to move it to the control planes, set etcd: {local: {}}")
		}
		return
	}
	changing := where(b.spec.Hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && (b.silent(h) && b.known(h) || b.facts(h) != nil && h.Absent == b.members[h.Name])
	})
	if others := append(names(changing), b.unlistedPlanes(true)...); len(others) > 0 {
		b.fail(phases.CodeUnsafe.Fault("etcd moves only while all control planes are in the file, answer, and stay",
			errors.New("that is not true of "+report.Names(others, report.Most)), "apply the changes of the control planes first, and then the move"))
	}
	if unlisted := b.unlistedEndpoints(); len(unlisted) > 0 {
		b.fail(phases.CodeUnsafe.Fault("the file has stacked etcd, and the cluster uses etcd hosts that it does not list",
			errors.New("the file may be from before a move: "+phases.Foreign(report.Names(unlisted, report.Most))),
			"add them with role: etcd, and remove the section etcd", "to move etcd to the control planes, also give them absent: true"))
	}
	b.checkMembersListed()
	if b.wantsStacked() {
		b.checkTuningKept()
	}
	b.add(Stage{Name: "check etcd", Pace: Serial}, task(b.lead, "etcd is to move", hactl(b.lead, "etcd", "move", "check").does(Reads, Rehearses)))
}

// unlistedEndpoints returns those of an external etcd that belong to no host of the file.
func (b *builder) unlistedEndpoints() []string {
	external := b.state.Cluster.Config.Etcd.External
	if external == nil {
		return nil
	}
	return where(external.Endpoints, func(url string) bool {
		return !slices.ContainsFunc(b.spec.Hosts, func(h spec.Host) bool { return url == h.EtcdURL() })
	})
}

// planeWithEtcdKey returns a control plane from which the first etcd hosts get the CA and the data.
func (b *builder) planeWithEtcdKey() (spec.Host, bool) {
	for _, h := range b.joined(spec.ControlPlane) {
		if b.state.Cluster != nil && b.memberOn(h) != nil && b.facts(h).Files[EtcdCAKey] != "" {
			return h, true
		}
	}
	return spec.Host{}, false
}

// moveEtcdIn gives each control plane a voting member.
func (b *builder) moveEtcdIn() {
	if !b.movesEtcd() || !b.wantsStacked() || b.blocked("the move of etcd") {
		return
	}
	input := b.encoded(rollout.Documents(&b.spec.Cluster))
	holders := where(b.answering(spec.Etcd, spec.ControlPlane), func(h spec.Host) bool { return b.facts(h).Files[EtcdCAKey] != "" })
	b.add(Stage{Name: "move etcd in", Pace: Serial}, tasks(b.joined(spec.ControlPlane), "it has no voting member of etcd", func(h spec.Host) (steps []Step) {
		f := b.facts(h)
		if m := b.memberOn(h); m != nil && m.Role != health.Learner && m.Error == "" && f.Etcd.StaticPod && !f.Etcd.Service {
			return nil
		}
		if f.Files[EtcdMovedOut] != "" {
			steps = append(steps, moveMemberOut(h))
		}
		if f.Files[EtcdCAKey] == "" && len(holders) > 0 { // otherwise the command looks for it, or says so
			steps = append(steps, copyFile(holders[0], EtcdCAKey, h, EtcdCAKey))
		}
		moveIn := hactl(h, "etcd", "move", "in", "--config", "-").does(AddsMember)
		if f.Etcd.Service { // its member stops, and starts again as a static pod
			moveIn = moveIn.also(PausesMember)
			if b.options.AllowOutage {
				moveIn = moveIn.with("--allow-outage")
			}
		}
		return append(steps, moveIn.reading(input).muting(nodeinfo.WarnEvenMembers))
	})...)
}

// moveEtcdOut takes the members off the control planes, which the stages so far have given other
// endpoints. They keep the key of etcd's CA only for their timers.
func (b *builder) moveEtcdOut() {
	if !b.wantsEtcdHosts() {
		return
	}
	leaving := where(b.joined(spec.ControlPlane), func(h spec.Host) bool {
		f := b.facts(h)
		return f.Joined() && (b.memberOn(h) != nil || f.Etcd.StaticPod || f.Files[EtcdMovedOut] != "")
	})
	if len(leaving) == 0 || b.blocked("the move of etcd") {
		return
	}
	b.shareEtcdKey(leaving)
	b.add(Stage{Name: "move etcd out", Pace: Serial}, tasks(leaving, "etcd has hosts of its own", func(h spec.Host) []Step {
		if b.signsEtcdClient() {
			return []Step{moveMemberOut(h)}
		}
		return []Step{moveMemberOut(h), command(h, "rm", "-f", EtcdCAKey).does(DeletesKey.of(EtcdCAKey))}
	})...)
}

func moveMemberOut(h spec.Host) Step {
	return hactl(h, "etcd", "move", "out").does(RemovesMember, DeletesData)
}

// removeEtcdHost returns the step that takes the member of an etcd host out.
func (b *builder) removeEtcdHost(h spec.Host) Step {
	if b.wantsStacked() {
		return hactl(b.lead, "node", "remove", b.memberName(h), "--force").does(RemovesMember.of(h.Name)).muting(nodeinfo.WarnStillAlive)
	}
	return etcd(b.etcdSigner(), "remove", b.memberName(h), "--force").does(RemovesMember.of(h.Name))
}
