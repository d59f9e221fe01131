package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/summary"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Options are the user's decisions that no plan implies.
type Options struct {
	// Lost names hosts whose disks are gone for good.
	Lost []string
	// Named are the workers that the user has asked for, even if they are bad.
	Named []string
	// AllowOutage permits restarts that no other control plane can cover.
	AllowOutage bool
	// DrainLimit is how long the pods of a node may take to leave it; zero means the node's default.
	DrainLimit time.Duration
	// AllowDisruption drains nodes even if applications go down, and EvictUnmanaged also evicts pods
	// without a controller.
	AllowDisruption, EvictUnmanaged bool
	// PoweredOff says that the Lost hosts are switched off.
	PoweredOff bool
	// SkipCheck leaves out the trial of the network, and the check that pods work.
	SkipCheck bool

	// Rollback makes Recover abandon going back to a snapshot.
	Rollback bool
	// AllowOlderData lets Recover keep the data of a member although a snapshot is newer.
	AllowOlderData bool

	// The rest is for Apply.

	// AdoptKubelets lets an upgrade take over the kubelets that packages have installed.
	AdoptKubelets bool
	// Emulate stops a minor upgrade while it can still be rolled back.
	Emulate bool
	// ForgetOld removes the names from the API servers' certificates that the file does not list, and the
	// previous ports from the load balancers.
	ForgetOld bool
	// Recipients are the public keys for the snapshot before an upgrade.
	Recipients []string
	NoSnapshot bool
	// HoldTakeovers skips the releases and manifests that the plan would take from someone else.
	HoldTakeovers bool

	// Unchecked is an invariant that a test leaves out, to prove that it would notice its loss.
	Unchecked verify.Invariant
}

func (o Options) consent() view.Consent {
	return view.Consent{Lost: o.Lost, AllowOutage: o.AllowOutage, AllowDisruption: o.AllowDisruption, EvictUnmanaged: o.EvictUnmanaged}
}

// builder collects the stages of a plan.
type builder struct {
	step.Plan
	*view.View
	options Options

	// members are the hosts that answer and are nodes, after the stages so far. Only setJoined and
	// setLeft change it.
	members map[string]bool
	// lead is the control plane that runs the commands for the whole cluster. Only setLead changes it.
	lead spec.Host

	// joining are the hosts that the plan makes nodes, until it has waited for them.
	joining []spec.Host
	// sparesBadWorkers says that the plan leaves bad workers for a later run.
	sparesBadWorkers bool
	// networkAddons are those without which the cluster has no pod network.
	networkAddons []step.Addon
	refusals      failure.List // of single hosts
	err           error
	// keptForJoin are the deleted Nodes whose labels, taints and cordon come back after their join.
	keptForJoin []corev1.Node
}

// build checks that the hosts belong together, lets describe add the stages, and verifies the
// invariants. If they hold only without some workers or load balancers, it plans again without those.
func build(s *spec.Spec, state *view.State, o Options, i view.Intent, describe func(*builder)) (*step.Plan, error) {
	all := view.New(s, state, i, o.consent())
	var skipped []*verify.Violation
	if i.Rescues() {
		skipped = newBuilder(all, o).strangers()
	}
	for {
		var leftAlone []string
		for _, v := range skipped {
			leftAlone = append(leftAlone, v.Host)
		}
		b := newBuilder(all.Without(leftAlone), o)
		b.checkIdentities()
		if !b.refused() && b.checks(verify.Ownership) {
			b.checkDescribed()
		}
		if !b.refused() {
			describe(b)
		}
		if aside := b.spareBadWorkers(); len(aside) > 0 {
			skipped = append(skipped, aside...)
			continue
		}
		b.checkRoom()
		var found []*verify.Violation
		if !b.refused() {
			found = verify.Check(o.Unchecked, b.View, &b.Plan)
		}
		if aside := b.setAside(found); len(aside) > 0 {
			skipped = append(skipped, aside...)
			continue
		}
		for _, v := range where(found, func(v *verify.Violation) bool { return !v.Skippable }) {
			b.refusals.Add(v.Host, v.Fault)
		}
		if b.refused() {
			return nil, cmp.Or(b.refusals.Err(), b.err)
		}
		if len(found) > 0 {
			skipped = append(skipped, found...)
			continue
		}
		for _, v := range skipped {
			fixes := advice.Of(v.Host).Fixes(v.Fault.Fixes).Texts()
			b.skip(v.Host+" is left alone", v.Fault.Error(), fixes...)
		}
		b.noteAddressMoves()
		summary.Add(&b.Plan, b.View, o.Unchecked)
		b.Questions, b.Regardless = b.questions(), b.regardless()
		b.Rescues = i.Rescues()
		b.Observers = names(b.joined(spec.ControlPlane))
		return &b.Plan, nil
	}
}

func newBuilder(v *view.View, o Options) *builder {
	b := &builder{View: v, options: o, members: map[string]bool{}}
	b.Stages = []step.Stage{}
	for _, h := range v.Spec.Hosts {
		if b.Facts(h).Joined() {
			b.setJoined(h)
		}
		if v.State.Cluster != nil && v.State.Cluster.Via == h.Name {
			b.setLead(h)
		}
	}
	if v.Intent == view.Converge || v.Intent == view.Maintain {
		b.spareHolder()
	}
	b.Target = b.identify()
	return b
}

func (b *builder) checks(i verify.Invariant) bool { return b.options.Unchecked != i }

func (b *builder) refused() bool { return b.err != nil || b.refusals.Err() != nil }

// fail ends the plan with the first error that is not nil.
func (b *builder) fail(err error) { b.err = cmp.Or(b.err, err) }

func (b *builder) refuse(h spec.Host, what string, fixes ...string) {
	b.refusals.Add(h.Name, faults.CodeUnsafe.Fault(what, nil, fixes...))
}

func (b *builder) skip(what, why string, fixes ...string) {
	b.Skipped = append(b.Skipped, faults.Finding{What: what, Why: why, Fix: faults.Words(fixes...)})
}

func (b *builder) note(format string, args ...any) {
	step.AddNote(&b.Plan, fmt.Sprintf(format, args...))
}

// continueAfter makes this the first of two plans.
func (b *builder) continueAfter(what string) {
	b.Continues = true
	b.note("this plan is for %s; apply then plans the rest of the file, and asks again", what)
}

// caveat adds a note that still holds after the run.
func (b *builder) caveat(note string) { step.AddCaveat(&b.Plan, note) }

// encoded returns the data of an encoder, and records its error.
func (b *builder) encoded(data []byte, err error) []byte {
	b.fail(err)
	return data
}

// add appends a stage with those tasks that have steps, if there are any.
func (b *builder) add(s step.Stage, tasks ...step.Task) {
	s.Tasks = where(tasks, func(t step.Task) bool { return len(t.Steps) > 0 })
	for i, t := range s.Tasks {
		s.Tasks[i].Zone = b.Nodes[t.Host].Zone
	}
	if slices.ContainsFunc(s.Needs, func(a step.Addon) bool { return slices.Contains(b.Postponed, a) }) {
		b.Postponed = append(b.Postponed, s.Addon)
		return
	}
	if len(s.Tasks) > 0 {
		b.Stages = append(b.Stages, s)
	}
}

// setLead lets a host run the commands for the whole cluster in all further stages. In a recovery, that may be
// an etcd host.
func (b *builder) setLead(h spec.Host) { b.lead = h }

// setJoined makes all further stages treat a host as a node.
func (b *builder) setJoined(h spec.Host) { b.members[h.Name] = true }

// setLeft keeps hosts out of all further stages for nodes, unless they join again.
func (b *builder) setLeft(hosts ...spec.Host) {
	for _, h := range hosts {
		delete(b.members, h.Name)
	}
}

// joined is Answering for the members.
func (b *builder) joined(roles ...spec.Role) []spec.Host {
	return where(b.inTurn(roles...), func(h spec.Host) bool { return b.members[h.Name] })
}

// followers is joined without the lead.
func (b *builder) followers(roles ...spec.Role) []spec.Host {
	return where(b.joined(roles...), func(h spec.Host) bool { return h.Name != b.lead.Name })
}

// restart returns a step that may restart a node's components.
func (b *builder) restart(h spec.Host, args ...string) step.Step {
	if h.Role != spec.Worker && b.options.AllowOutage {
		args = append(slices.Clip(args), "--allow-outage")
	}
	return hactl(h, args...).does(step.Restarts)
}

// roll adds a rolling stage with one step for each host.
func (b *builder) roll(name, reason string, hosts []spec.Host, s func(spec.Host) step.Step) {
	b.add(step.Stage{Name: name, Pace: step.Rolling}, tasks(hosts, reason, func(h spec.Host) []step.Step {
		return []step.Step{s(h)}
	})...)
}

func task(h spec.Host, reason string, steps ...step.Step) step.Task {
	return step.Task{Host: h.Name, Role: h.Role, Reason: reason, Steps: steps}
}

func tasks(hosts []spec.Host, reason string, steps func(spec.Host) []step.Step) (list []step.Task) {
	for _, h := range hosts {
		list = append(list, task(h, reason, steps(h)...))
	}
	return list
}

func where[T any](list []T, keep func(T) bool) (kept []T) {
	for _, item := range list {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

func names(hosts []spec.Host) (list []string) {
	for _, h := range hosts {
		list = append(list, h.Name)
	}
	return list
}

// inService returns the hosts that are part of the cluster, in the order of the roles.
func (b *builder) inService(roles ...spec.Role) []spec.Host {
	return where(b.inTurn(roles...), func(h spec.Host) bool {
		f := b.Facts(h)
		return f.Joined() || f.Role == nodeinfo.EtcdHost || f.LoadBalancer.Installed && !h.Absent
	})
}
