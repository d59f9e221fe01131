package plan

import (
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/report"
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

// rebooter plans hactl cluster reboot.
type rebooter struct {
	*builder
	RebootOptions
}

// RebootAll returns the plan that reboots the hosts in turn. The state must include the Nodes.
func RebootAll(s *spec.Spec, state *view.State, o Options, which RebootOptions) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		r := &rebooter{builder: b, RebootOptions: which}
		r.plan()
	})
}

func (r *rebooter) plan() {
	r.sparesBadWorkers = true
	r.checkOneEtcd()
	r.skipSilent()
	if r.blocked("the reboot") {
		return
	}
	var interrupted, due []spec.Host
	for _, h := range r.inService(view.AllRoles...) {
		switch f := r.Facts(h); {
		case f.ResumePending:
			interrupted = append(interrupted, h)
		case f.BootedAt.Before(r.BootedBefore) && (f.RebootRequired || !r.IfNeeded):
			due = append(due, h)
		}
	}
	if r.State.Cluster == nil && len(interrupted) == 0 {
		r.failUnavailable()
	}
	r.add(step.Stage{Name: "resume", Pace: step.Serial}, r.reboots(interrupted, "its reboot was interrupted")...)
	if len(due) == 0 || !r.someStayedOff() {
		reason := "it booted before " + r.BootedBefore.UTC().Format(time.RFC3339)
		r.add(step.Stage{Name: "reboot", Pace: step.Rolling}, r.reboots(due, reason)...)
		r.leaveBehind("the reboot", "hactl node reboot")
	}
	r.awaitRemembered()
	r.prove()
	r.guardDrains()
}

// MayBeBooting returns the hosts that may be silent because they reboot. The state must include the Nodes.
func MayBeBooting(s *spec.Spec, state *view.State) []spec.Host {
	return where(s.Present(view.AllRoles...), func(h spec.Host) bool {
		return state.Faults[h.Name] == nil && state.MayBeRebooted(h)
	})
}

// someStayedOff reports whether a silent host may be one that an earlier run has rebooted, and
// then skips the reboot: whatever keeps it from booting would hit the next hosts, too.
func (r *rebooter) someStayedOff() bool {
	off := where(r.Spec.Present(spec.LoadBalancer, spec.Worker), r.State.MayBeRebooted)
	if len(off) > 0 {
		r.skip("the reboot has to wait", report.Names(names(off), report.Most)+" may not have come back from a reboot",
			"look at the console", "to go on without a host, leave it out of the file for this run")
	}
	return len(off) > 0
}

func (r *rebooter) reboots(hosts []spec.Host, reason string) (list []step.Task) {
	for _, h := range hosts {
		t := r.reboot(h, reason)
		t.Canary = h.Role.IsNode()
		list = append(list, t)
	}
	return list
}

func (r *rebooter) reboot(h spec.Host, reason string) step.Task {
	f := r.Facts(h)
	resume := hactl(h, "node", "resume").does(step.Resumes)
	if f.ResumePending && f.Rebooted {
		return task(h, reason, resume)
	}
	if !bootID.MatchString(f.BootID) {
		r.refuse(h, "it reports no valid boot ID",
			"see there: "+advice.On(h.Name, "hactl node facts"))
	}
	s := r.restart(h, "node", "reboot", "--boot-id", f.BootID).Also(step.Reboots).As(step.Reboot)
	s.BootID = f.BootID
	if r.Run != "" {
		s = s.With("--run", r.Run)
	}
	switch {
	case !h.Role.IsNode():
	case len(r.Nodes) == 1: // pods have nowhere to go
		s = s.With("--skip-drain")
	case f.ResumePending && slices.Contains(r.awaited(), h.Name) && r.Nodes[h.Name].Cordoned: // its drain has ended
		s = s.With("--skip-drain")
	case f.ResumePending || len(r.Nodes) == 0: // the node knows how far it has come, even if the API is down
		s = r.evicting(s, h)
	default:
		return r.drained(h, reason, s.With("--skip-drain"), resume)
	}
	return task(h, reason, s, resume)
}
