package plan

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/report"
)

// EtcdMovedOut exists on a control plane whose member has left etcd, until its data is moved aside.
const EtcdMovedOut = state.MovedOutManifest

// A move has three parts: the new members join, the configuration changes, and the old members leave.
// Each is planned from what the hosts report, so a move continues, or turns back, from any point.

// wantsEtcdHosts reports whether the file gives etcd to its hosts with that role.
func (b *builder) wantsEtcdHosts() bool { return len(b.Spec.Present(spec.Etcd)) > 0 }

// wantsStacked reports whether the file gives etcd to the control planes. One that says nothing of
// etcd leaves an external one where it is.
func (b *builder) wantsStacked() bool {
	listed := slices.ContainsFunc(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd })
	return b.Spec.Stacked() && (b.Spec.LocalEtcd || listed)
}

// movesEtcd reports whether the cluster's configuration has yet to change for a move.
func (b *builder) movesEtcd() bool {
	c := b.State.Cluster
	if c == nil || c.Config == nil || c.Config.Datastore != nil || b.Intent != view.Converge {
		return false
	}
	return b.Stacked() && b.wantsEtcdHosts() || !b.Stacked() && b.wantsStacked()
}

// memberOn returns the member of etcd that runs on a control plane, nil if there is none.
func (b *builder) memberOn(h spec.Host) *health.Member {
	members := b.State.Cluster.Status.Etcd.Members
	if i := slices.IndexFunc(members, func(m health.Member) bool { return m.Address == h.Address.String() }); i >= 0 {
		return &members[i]
	}
	return nil
}

// checkMove refuses a move together with other changes of the control planes, and lets one of them
// judge etcd before anything changes.
func (b *builder) checkMove() {
	if !b.movesEtcd() {
		if !b.Stacked() && b.Spec.Stacked() && b.State.Cluster.Config.Datastore == nil {
			b.note("etcd stays external; to move it to the control planes, set etcd: {local: {}}")
		}
		return
	}
	changing := where(b.Spec.Hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && (b.Silent(h) && b.Known(h) || b.Facts(h) != nil && h.Absent == b.members[h.Name])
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
	b.add(step.Stage{Name: "check etcd", Pace: step.Serial}, task(b.lead, "etcd is to move", hactl(b.lead, "etcd", "move", "check").does(step.Reads, step.Rehearses)))
}

// unlistedEndpoints returns those of an external etcd that belong to no host of the file.
func (b *builder) unlistedEndpoints() []string {
	external := b.State.Cluster.Config.Etcd.External
	if external == nil {
		return nil
	}
	return where(external.Endpoints, func(url string) bool {
		return !slices.ContainsFunc(b.Spec.Hosts, func(h spec.Host) bool { return url == h.EtcdURL() })
	})
}

// planeWithEtcdKey returns a control plane from which the first etcd hosts get the CA and the data.
func (b *builder) planeWithEtcdKey() (spec.Host, bool) {
	for _, h := range b.joined(spec.ControlPlane) {
		if b.State.Cluster != nil && b.memberOn(h) != nil && b.Facts(h).Files[view.EtcdCAKey] != "" {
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
	input := b.encoded(rollout.Documents(&b.Spec.Cluster))
	holders := where(b.Answering(spec.Etcd, spec.ControlPlane), func(h spec.Host) bool { return b.Facts(h).Files[view.EtcdCAKey] != "" })
	b.add(step.Stage{Name: "move etcd in", Summary: "move etcd to the control planes", Pace: step.Serial}, tasks(b.joined(spec.ControlPlane), "it has no voting member of etcd", func(h spec.Host) (steps []step.Step) {
		f := b.Facts(h)
		if m := b.memberOn(h); m != nil && m.Role != health.Learner && m.Error == "" && f.Etcd.StaticPod && !f.Etcd.Service {
			return nil
		}
		if f.Files[EtcdMovedOut] != "" {
			steps = append(steps, moveMemberOut(h))
		}
		if f.Files[view.EtcdCAKey] == "" && len(holders) > 0 { // otherwise the command looks for it, or says so
			steps = append(steps, copyFile(holders[0], view.EtcdCAKey, h, view.EtcdCAKey))
		}
		moveIn := hactl(h, "etcd", "move", "in", "--config", "-").does(step.AddsMember)
		if f.Etcd.Service { // its member stops, and starts again as a static pod
			moveIn = moveIn.Also(step.PausesMember)
			if b.options.AllowOutage {
				moveIn = moveIn.With("--allow-outage")
			}
		}
		return append(steps, moveIn.Reading(input).Muting(nodeinfo.WarnEvenMembers))
	})...)
}

// moveEtcdOut takes the members off the control planes, which the stages so far have given other
// endpoints. They keep the key of etcd's CA only for their timers.
func (b *builder) moveEtcdOut() {
	if !b.wantsEtcdHosts() {
		return
	}
	leaving := where(b.joined(spec.ControlPlane), func(h spec.Host) bool {
		f := b.Facts(h)
		return f.Joined() && (b.memberOn(h) != nil || f.Etcd.StaticPod || f.Files[EtcdMovedOut] != "")
	})
	if len(leaving) == 0 || b.blocked("the move of etcd") {
		return
	}
	b.shareEtcdKey(leaving)
	b.add(step.Stage{Name: "move etcd out", Summary: "move etcd to its own hosts", Pace: step.Serial}, tasks(leaving, "etcd has hosts of its own", func(h spec.Host) []step.Step {
		if b.signsEtcdClient() {
			return []step.Step{moveMemberOut(h)}
		}
		return []step.Step{moveMemberOut(h), command(h, "rm", "-f", view.EtcdCAKey).does(step.DeletesKey.Of(view.EtcdCAKey))}
	})...)
}

func moveMemberOut(h spec.Host) step.Step {
	return hactl(h, "etcd", "move", "out").does(step.RemovesMember, step.DeletesData)
}

// removeEtcdHost returns the step that takes the member of an etcd host out.
func (b *builder) removeEtcdHost(h spec.Host) step.Step {
	if b.wantsStacked() {
		return hactl(b.lead, "node", "remove", b.memberName(h), "--force").does(step.RemovesMember.Of(h.Name)).Muting(nodeinfo.WarnStillAlive)
	}
	return etcd(b.etcdSigner(), "remove", b.memberName(h), "--force").does(step.RemovesMember.Of(h.Name))
}
