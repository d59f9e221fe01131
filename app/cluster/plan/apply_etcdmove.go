package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// etcdMover moves etcd from the control planes to hosts of its own, or back.
//
// A move has three parts: the new members join, the configuration changes, and the old members leave.
// Each is planned from what the hosts report, so a move continues, or turns back, from any point.
type etcdMover struct{ *applier }

// checkMove refuses a move together with other changes of the control planes, and lets one of them
// judge etcd before anything changes.
func (e *etcdMover) checkMove() {
	if !e.movesEtcd() {
		if !e.Stacked() && e.Spec.Stacked() && e.State.Cluster.Config.Datastore == nil {
			e.note("etcd stays external; to move it to the control planes, set etcd: {local: {}}")
		}
		return
	}
	changing := where(e.Spec.Hosts, func(h spec.Host) bool {
		isMissing := e.Silent(h) && e.Known(h)
		joinsOrLeaves := e.Facts(h) != nil && h.Absent == e.members[h.Name]
		return h.Role == spec.ControlPlane && (isMissing || joinsOrLeaves)
	})
	if others := append(names(changing), e.unlistedPlanes(true)...); len(others) > 0 {
		e.fail(faults.CodeUnsafe.Fault("etcd moves only while all control planes are in the file, answer, and stay",
			errors.New("that is not true of "+report.Names(others, report.Most)),
			"apply the changes of the control planes first, and then the move"))
	}
	if unlisted := e.unlistedEndpoints(); len(unlisted) > 0 {
		e.fail(faults.CodeUnsafe.Fault("the file has stacked etcd, and the cluster uses etcd hosts that it does not list",
			errors.New("the file may be from before a move: "+textfile.Foreign(report.Names(unlisted, report.Most))),
			"add them with role: etcd, and remove the section etcd",
			"to move etcd to the control planes, also give them absent: true"))
	}
	e.checkMembersListed()
	if e.wantsStacked() {
		e.checkTuningKept()
	}
	e.add(step.Stage{Name: "check etcd", Pace: step.Serial},
		task(e.lead, "etcd is to move", hactl(e.lead, "etcd", "move", "check").does(step.Reads, step.Rehearses)))
}

// unlistedEndpoints returns the endpoints of an external etcd that belong to no host of the file.
func (e *etcdMover) unlistedEndpoints() []string {
	external := e.State.Cluster.Config.Etcd.External
	if external == nil {
		return nil
	}
	return where(external.Endpoints, func(url string) bool {
		return !slices.ContainsFunc(e.Spec.Hosts, func(h spec.Host) bool { return url == h.EtcdURL() })
	})
}

// moveEtcdIn gives each control plane a voting member.
func (e *etcdMover) moveEtcdIn() {
	if !e.movesEtcd() || !e.wantsStacked() || e.blocked("the move of etcd") {
		return
	}
	input := e.encoded(rollout.Documents(&e.Spec.Cluster))
	hasKey := func(h spec.Host) bool { return e.Facts(h).Files[view.EtcdCAKey] != "" }
	holders := where(e.Answering(spec.Etcd, spec.ControlPlane), hasKey)
	stage := step.Stage{Name: "move etcd in", Summary: "move etcd to the control planes", Pace: step.Serial}
	e.add(stage, tasks(e.joined(spec.ControlPlane), "it has no voting member of etcd", func(h spec.Host) (steps []step.Step) {
		f := e.Facts(h)
		m := e.memberOn(h)
		votes := m != nil && m.Role != health.Learner && m.Error == ""
		if votes && f.Etcd.StaticPod && !f.Etcd.Service {
			return nil
		}
		if f.Files[state.MovedOutManifest] != "" {
			steps = append(steps, moveMemberOut(h))
		}
		if f.Files[view.EtcdCAKey] == "" && len(holders) > 0 { // otherwise the command looks for it, or says so
			steps = append(steps, copyFile(holders[0], view.EtcdCAKey, h, view.EtcdCAKey))
		}
		moveIn := hactl(h, "etcd", "move", "in", "--config", "-").does(step.AddsMember)
		if f.Etcd.Service { // its member stops, and starts again as a static pod
			moveIn = moveIn.Also(step.PausesMember)
			if e.options.AllowOutage {
				moveIn = moveIn.With("--allow-outage")
			}
		}
		return append(steps, moveIn.Reading(input).Muting(nodeinfo.WarnEvenMembers))
	})...)
}

// moveEtcdOut takes the members off the control planes, which the stages so far have given other
// endpoints. They keep the key of etcd's CA only for their timers.
func (e *etcdMover) moveEtcdOut() {
	if !e.wantsEtcdHosts() {
		return
	}
	leaving := where(e.joined(spec.ControlPlane), func(h spec.Host) bool {
		f := e.Facts(h)
		hasMember := e.memberOn(h) != nil || f.Etcd.StaticPod
		return f.Joined() && (hasMember || f.Files[state.MovedOutManifest] != "")
	})
	if len(leaving) == 0 || e.blocked("the move of etcd") {
		return
	}
	e.shareEtcdKey(leaving)
	stage := step.Stage{Name: "move etcd out", Summary: "move etcd to its own hosts", Pace: step.Serial}
	e.add(stage, tasks(leaving, "etcd has hosts of its own", func(h spec.Host) []step.Step {
		if e.signsEtcdClient() {
			return []step.Step{moveMemberOut(h)}
		}
		return []step.Step{moveMemberOut(h), command(h, "rm", "-f", view.EtcdCAKey).does(step.DeletesKey.Of(view.EtcdCAKey))}
	})...)
}

func moveMemberOut(h spec.Host) step.Step {
	return hactl(h, "etcd", "move", "out").does(step.RemovesMember, step.DeletesData)
}

// checkTuningKept refuses a move to the control planes that would drop settings of the etcd hosts.
// Stacked members get theirs from the file, also in each upgrade.
func (e *etcdMover) checkTuningKept() {
	var kept []config.Arg
	if local := e.Spec.Cluster.Etcd.Local; local != nil {
		kept = slices.Clone(local.ExtraArgs)
	}
	var lost []string
	for _, h := range e.Answering(spec.Etcd) {
		for _, name := range e.tuningOf(h) {
			if _, has := config.LastArg(kept, name); !has {
				kept = append(kept, config.Arg{Name: name})
				lost = append(lost, fmt.Sprintf("{name: %s, value: %.200q}", name, e.Facts(h).EtcdTuning[name]))
			}
		}
	}
	if len(lost) > 0 {
		e.fail(faults.CodeUnsafe.Fault("the etcd hosts have settings that the members on the control planes would lack", nil,
			"add these to etcd.local.extraArgs, with the same values or others: "+strings.Join(lost, ", ")))
	}
}

// checkMembersListed refuses a move that would leave a member behind, where nothing looks after it.
func (e *etcdMover) checkMembersListed() {
	for _, m := range e.State.Cluster.Status.Etcd.Members {
		if h, listed := e.HostOfMember(m); listed && (h.Role == spec.Etcd || h.Role == spec.ControlPlane) {
			continue
		}
		e.fail(faults.CodeUnsafe.Fault("the etcd member "+textfile.Foreign(m.Title())+" would stay outside the move",
			errors.New("no control plane or etcd host of the file has its address "+textfile.Foreign(m.Address)),
			"if its machine is no node, add that with role: etcd and absent: true",
			"otherwise stop its service, take it out of etcd.external.endpoints, and remove it with the etcdctl of its installer"))
	}
}

// shareEtcdKey gives the etcd hosts the key of their CA if only control planes have it, as when the
// hosts have joined without hactl cluster.
func (e *etcdMover) shareEtcdKey(planes []spec.Host) {
	hasKey := func(h spec.Host) bool { return e.Facts(h).Files[view.EtcdCAKey] != "" }
	hosts := e.Present(spec.Etcd)
	holders := where(planes, hasKey)
	lacking := where(hosts, func(h spec.Host) bool { return e.votes(h) && !hasKey(h) }) // a newcomer has got it
	if len(holders) == 0 || len(lacking) < len(hosts) {
		return
	}
	stage := step.Stage{Name: "share key", Pace: step.Serial}
	e.add(stage, tasks(lacking, "the control planes give up the key of etcd's CA", func(h spec.Host) []step.Step {
		return []step.Step{copyFile(holders[0], view.EtcdCAKey, h, view.EtcdCAKey)}
	})...)
}
