package plan

import (
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/shared/report"
)

// RebootOptions select the hosts to reboot.
type RebootOptions struct {
	// BootedBefore leaves out hosts that have booted since, so that a run can be continued.
	BootedBefore time.Time
	// Continued says that an earlier run may have left hosts rebooting, which then get time to come back.
	Continued bool
	// IfNeeded leaves out hosts whose package manager does not ask for a reboot.
	IfNeeded bool
	// Run is a shell command for each host, between its drain and its reboot.
	Run string
}

var bootID = regexp.MustCompile(`^[0-9a-f][0-9a-f-]{0,63}$`)

// inService returns the hosts that are part of the cluster, in the order of the roles.
func (b *builder) inService(roles ...spec.Role) []spec.Host {
	return where(b.inTurn(roles...), func(h spec.Host) bool {
		f := b.Facts(h)
		return f.Joined() || f.Role == nodeinfo.EtcdHost || f.LoadBalancer.Installed && !h.Absent
	})
}

// RebootAll returns the plan that reboots the hosts in turn. The state must include the Nodes.
func RebootAll(s *spec.Spec, state *view.State, o Options, r RebootOptions) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		b.sparesBadWorkers = true
		b.checkOneEtcd()
		b.skipSilent()
		if b.blocked("the reboot") {
			return
		}
		var interrupted, due []spec.Host
		for _, h := range b.inService(allRoles...) {
			switch f := b.Facts(h); {
			case f.ResumePending:
				interrupted = append(interrupted, h)
			case f.BootedAt.Before(r.BootedBefore) && (f.RebootRequired || !r.IfNeeded):
				due = append(due, h)
			}
		}
		if state.Cluster == nil && len(interrupted) == 0 {
			b.failUnavailable()
		}
		b.add(step.Stage{Name: "resume", Pace: step.Serial}, b.reboots(interrupted, "its reboot was interrupted", r.Run)...)
		if len(due) == 0 || !b.someStayedOff() {
			reason := "it booted before " + r.BootedBefore.UTC().Format(time.RFC3339)
			b.add(step.Stage{Name: "reboot", Pace: step.Rolling}, b.reboots(due, reason, r.Run)...)
			b.leaveBehind("the reboot", "hactl node reboot")
		}
		b.awaitRemembered()
		b.prove()
		b.guardDrains()
	})
}

// MayBeBooting returns the hosts whose silence may be that of a reboot. The state must include the Nodes.
func MayBeBooting(s *spec.Spec, state *view.State) []spec.Host {
	return where(s.Present(allRoles...), func(h spec.Host) bool {
		return state.Faults[h.Name] == nil && state.MayBeRebooted(h)
	})
}

// someStayedOff reports whether a silent host may be one that an earlier run has rebooted, and
// then skips the reboot: whatever keeps it from booting would hit the next hosts, too.
func (b *builder) someStayedOff() bool {
	off := where(b.Spec.Present(spec.LoadBalancer, spec.Worker), b.State.MayBeRebooted)
	if len(off) > 0 {
		b.skip("the reboot has to wait", report.Names(names(off), report.Most)+" may not have come back from a reboot",
			"look at the console", "to go on without a host, leave it out of the file for this run")
	}
	return len(off) > 0
}

func (b *builder) reboots(hosts []spec.Host, reason, run string) (list []step.Task) {
	for _, h := range hosts {
		t := b.reboot(h, reason, run)
		t.Canary = h.Role.IsNode()
		list = append(list, t)
	}
	return list
}

func (b *builder) reboot(h spec.Host, reason, run string) step.Task {
	f, resume := b.Facts(h), hactl(h, "node", "resume").does(step.Resumes)
	if f.ResumePending && f.Rebooted {
		return task(h, reason, resume)
	}
	if !bootID.MatchString(f.BootID) {
		b.refuse(h, "it reports no valid boot ID",
			"see there: "+advice.On(h.Name, "hactl node facts"))
	}
	s := b.restart(h, "node", "reboot", "--boot-id", f.BootID).Also(step.Reboots).As(step.Reboot)
	s.BootID = f.BootID
	if run != "" {
		s = s.With("--run", run)
	}
	switch {
	case !h.Role.IsNode():
	case len(b.Nodes) == 1: // pods have nowhere to go
		s = s.With("--skip-drain")
	case f.ResumePending && slices.Contains(b.awaited(), h.Name) && b.Nodes[h.Name].Cordoned: // its drain has ended
		s = s.With("--skip-drain")
	case f.ResumePending || len(b.Nodes) == 0: // the node knows how far it has come, even if the API is down
		s = b.evicting(s, h)
	default:
		return b.drained(h, reason, s.With("--skip-drain"), resume)
	}
	return task(h, reason, s, resume)
}

func (b *builder) awaitControlPlane(on spec.Host) {
	b.add(step.Stage{Name: "wait", Pace: step.Serial}, task(on, "components have restarted", watch(on, step.AwaitAPI, nil)))
}

// noteAttachedVolumes warns before a reset, which ends the pods of a storage system together with their clients.
func (b *builder) noteAttachedVolumes() {
	using := where(b.Spec.Hosts, func(h spec.Host) bool { return b.Nodes[h.Name].Volumes > 0 })
	if len(using) > 0 {
		b.note("%s have volumes attached; if the cluster serves these itself, as with Rook, first delete the pods that use them, or those hosts will need a reboot",
			report.Names(names(using), report.Most))
	}
}

// Reset returns the plan that destroys the cluster.
func Reset(s *spec.Spec, state *view.State, o Options) (*step.Plan, error) {
	return build(s, state, o, view.Destroy, func(b *builder) {
		const reason = "the cluster is given up"
		reset := func(h spec.Host) []step.Step {
			if f := b.Facts(h); f.Bare() && f.CACertHash == "" && f.EtcdCACertHash == "" {
				return nil
			}
			return append([]step.Step{resetNode(h, "--force")}, b.dropEtcdCredentials(h)...)
		}
		b.checkOneEtcd()
		b.skipSilent()
		b.noteCNIFiles(b.Answering(spec.ControlPlane, spec.Worker))
		b.noteAttachedVolumes()
		b.add(step.Stage{Name: "reset workers", Pace: step.Parallel}, tasks(b.Answering(spec.Worker), reason, reset)...)
		b.add(step.Stage{Name: "reset control planes", Pace: step.Serial}, tasks(b.Answering(spec.ControlPlane), reason, reset)...)
		b.add(step.Stage{Name: "retire", Pace: step.Parallel}, tasks(b.Answering(spec.Etcd, spec.LoadBalancer), reason, b.stopServer)...)
	})
}
