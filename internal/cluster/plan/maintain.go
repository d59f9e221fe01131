package plan

import (
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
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

// RebootAll returns the plan that reboots the hosts in turn.
func RebootAll(s *spec.Spec, state *State, o Options, r RebootOptions) (*Plan, error) {
	return build(s, state, o, func(b *builder) {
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
		reason := "it booted before " + r.BootedBefore.UTC().Format(time.RFC3339)
		b.add(Stage{Name: "reboot", Pace: Rolling}, tasks(due, reason, steps)...)
	})
}

func (b *builder) reboot(h spec.Host, run string) []Step {
	f, resume := b.facts(h), hactl(h, "node", "resume")
	if f.ResumePending && f.Rebooted {
		return []Step{resume}
	}
	if !bootID.MatchString(f.BootID) {
		b.refuse(h, "it reports no valid boot ID", "see there: hactl node facts")
	}
	standsIn := func(other spec.Host) bool { return other.Name != h.Name && b.facts(other).LoadBalancer.Running }
	if h.Role == spec.LoadBalancer && !b.options.AllowOutage && !slices.ContainsFunc(b.present(spec.LoadBalancer), standsIn) {
		b.refuse(h, "no other load balancer can serve while it reboots", "to accept that: --allow-outage")
	}
	step := b.restart(h, "node", "reboot", "--boot-id", f.BootID).as(Reboot)
	step.BootID = f.BootID
	if run != "" {
		step.Command = append(step.Command, "--run", run)
	}
	if len(b.nodes) == 1 { // pods have nowhere to go
		step.Command = append(step.Command, "--skip-drain")
	}
	return []Step{step, resume}
}

// Renew returns the plan that renews all certificates, or one CA as hactl certs renew names it.
// It needs no API, because expired certificates take that down.
func Renew(s *spec.Spec, state *State, o Options, name string) (*Plan, error) {
	return build(s, state, o, func(b *builder) {
		b.checkOneEtcd()
		b.skipSilent()
		planes := b.joined(spec.ControlPlane)
		if len(planes) == 0 {
			b.failUnavailable()
			return
		}
		if name != "all" {
			b.renewCA(name)
			return
		}
		const reason = "it has certificates"
		b.add(Stage{Name: "renew", Pace: Serial}, tasks(b.inService(spec.Etcd, spec.ControlPlane), reason, func(h spec.Host) []Step {
			renew := hactl(h, "certs", "renew", "all")
			if h.Role == spec.Etcd {
				return []Step{renew}
			}
			return append(b.etcdClientCredentials(h), renew)
		})...)
		if len(b.Skipped) == 0 {
			b.awaitControlPlane(planes[0])
		}
	})
}

func (b *builder) renewCA(name string) {
	if name == "etcd-ca" && b.spec.Cluster.Etcd.External != nil {
		b.fail(phases.CodeUsage.Fault("hactl cluster does not renew the CA of an external etcd", nil))
	}
	hosts := b.joined(spec.ControlPlane)
	if name == "ca" {
		hosts = b.joined(spec.ControlPlane, spec.Worker)
	}
	if b.state.Cluster == nil {
		b.fail(phases.CodeUnsafe.Fault("a CA is renewed through the API, which does not answer", b.state.Unavailable,
			"if the CA has expired, follow docs/certificate-renewal.md"))
	} else if !b.blocked("the renewal") {
		b.roll("renew "+name, "it has the CA's certificate", hosts, "certs", "renew", name)
	}
}

func (b *builder) awaitControlPlane(on spec.Host) {
	b.add(Stage{Name: "wait", Pace: Serial}, task(on, "components have restarted", Step{Host: on.Name, Action: AwaitAPI}))
}

// Reset returns the plan that destroys the cluster.
func Reset(s *spec.Spec, state *State) (*Plan, error) {
	return build(s, state, Options{}, func(b *builder) {
		const reason = "the cluster is given up"
		reset := func(h spec.Host) []Step {
			if f := b.facts(h); f.bare() && f.CACertHash == "" && f.EtcdCACertHash == "" {
				return nil
			}
			return []Step{hactl(h, "reset", "--force")}
		}
		b.checkOneEtcd()
		b.skipSilent()
		b.add(Stage{Name: "reset workers", Pace: Parallel}, tasks(b.answering(spec.Worker), reason, reset)...)
		b.add(Stage{Name: "reset control planes", Pace: Serial}, tasks(b.answering(spec.ControlPlane), reason, reset)...)
		b.add(Stage{Name: "retire", Pace: Parallel}, tasks(b.answering(spec.Etcd, spec.LoadBalancer), reason, b.stopServer)...)
	})
}
