package plan

import (
	"regexp"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/shared/report"
)

// RebootOptions select the hosts to reboot.
type RebootOptions struct {
	// BootedBefore leaves out hosts that have booted since, so that a run can be continued.
	BootedBefore time.Time
	// IfNeeded leaves out hosts whose package manager does not ask for a reboot.
	IfNeeded bool
	// Run is a shell command for each host, between its drain and its reboot.
	Run string
}

var bootID = regexp.MustCompile(`^[0-9a-f][0-9a-f-]{0,63}$`)

// inService returns the hosts that are part of the cluster, in the order of the roles.
func (b *builder) inService(roles ...spec.Role) []spec.Host {
	return where(b.answering(roles...), func(h spec.Host) bool {
		f := b.facts(h)
		return f.Joined() || f.Role == nodeinfo.EtcdHost || f.LoadBalancer.Installed && !h.Absent
	})
}

// RebootAll returns the plan that reboots the hosts in turn. The state must include the Nodes.
func RebootAll(s *spec.Spec, state *State, o Options, r RebootOptions) (*Plan, error) {
	return build(s, state, o, maintain, func(b *builder) {
		b.checkOneEtcd()
		b.skipSilent()
		if b.blocked("the reboot") {
			return
		}
		var interrupted, due []spec.Host
		for _, h := range b.inService(allRoles...) {
			switch f := b.facts(h); {
			case f.ResumePending:
				interrupted = append(interrupted, h)
			case f.BootedAt.Before(r.BootedBefore) && (f.RebootRequired || !r.IfNeeded):
				due = append(due, h)
			}
		}
		if state.Cluster == nil && len(interrupted) == 0 {
			b.failUnavailable()
		}
		steps := func(h spec.Host) []Step { return b.reboot(h, r.Run) }
		b.add(Stage{Name: "resume", Pace: Serial}, tasks(interrupted, "its reboot was interrupted", steps)...)
		if len(due) > 0 && b.someStayedOff() {
			return
		}
		reason := "it booted before " + r.BootedBefore.UTC().Format(time.RFC3339)
		b.add(Stage{Name: "reboot", Pace: Rolling}, tasks(due, reason, steps)...)
	})
}

// someStayedOff reports whether a silent host may be one that an earlier run has rebooted, and
// then skips the reboot: whatever keeps it from booting would hit the next hosts, too.
func (b *builder) someStayedOff() bool {
	off := where(b.spec.Present(spec.LoadBalancer, spec.Worker), func(h spec.Host) bool {
		c := b.state.Cluster
		return b.silent(h) && (h.Role == spec.LoadBalancer || c == nil || c.Nodes[h.Name].Spec.Unschedulable)
	})
	if len(off) > 0 {
		b.skip("the reboot has to wait", report.Names(names(off), report.Most)+" may not have come back from a reboot",
			"look at the console", "to go on without a host, leave it out of the file for this run")
	}
	return len(off) > 0
}

func (b *builder) reboot(h spec.Host, run string) []Step {
	f, resume := b.facts(h), hactl(h, "node", "resume").does(Resumes)
	if f.ResumePending && f.Rebooted {
		return []Step{resume}
	}
	if !bootID.MatchString(f.BootID) {
		b.refuse(h, "it reports no valid boot ID", "see there: hactl node facts")
	}
	step := b.restart(h, "node", "reboot", "--boot-id", f.BootID).also(Reboots).as(Reboot)
	step.BootID = f.BootID
	if run != "" {
		step = step.with("--run", run)
	}
	if len(b.nodes) == 1 { // pods have nowhere to go
		step = step.with("--skip-drain")
	} else {
		step = b.draining(step, h)
	}
	return []Step{step, resume}
}

func (b *builder) awaitControlPlane(on spec.Host) {
	b.add(Stage{Name: "wait", Pace: Serial}, task(on, "components have restarted", watch(on, AwaitAPI, nil)))
}

// Reset returns the plan that destroys the cluster.
func Reset(s *spec.Spec, state *State, o Options) (*Plan, error) {
	return build(s, state, o, destroy, func(b *builder) {
		const reason = "the cluster is given up"
		reset := func(h spec.Host) []Step {
			if f := b.facts(h); f.bare() && f.CACertHash == "" && f.EtcdCACertHash == "" {
				return nil
			}
			return append([]Step{resetNode(h, "--force")}, b.dropEtcdCredentials(h)...)
		}
		b.checkOneEtcd()
		b.skipSilent()
		b.noteCNIFiles(b.answering(spec.ControlPlane, spec.Worker))
		b.add(Stage{Name: "reset workers", Pace: Parallel}, tasks(b.answering(spec.Worker), reason, reset)...)
		b.add(Stage{Name: "reset control planes", Pace: Serial}, tasks(b.answering(spec.ControlPlane), reason, reset)...)
		b.add(Stage{Name: "retire", Pace: Parallel}, tasks(b.answering(spec.Etcd, spec.LoadBalancer), reason, b.stopServer)...)
	})
}
