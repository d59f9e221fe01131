package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
)

// Options are the user's decisions that no plan implies.
type Options struct {
	// Lost names hosts whose disks are gone for good.
	Lost []string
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

	// The rest is for Apply.

	// AdoptKubelets lets an upgrade take over the kubelets that packages have installed.
	AdoptKubelets bool
	// Emulate stops a minor upgrade while it can still be rolled back.
	Emulate bool
	// ForgetOld removes the names from the API servers' certificates that the file does not list.
	ForgetOld bool
	// Recipients are the public keys for the snapshot before an upgrade.
	Recipients []string
	NoSnapshot bool
	// HoldTakeovers skips the releases and manifests that the plan would take from someone else.
	HoldTakeovers bool

	unchecked Invariant
}

// builder collects the stages of a plan.
type builder struct {
	Plan
	spec    *spec.Spec
	state   *State
	options Options
	intent  intent

	nodes map[string]health.Node // as the cluster lists them now
	// members are the hosts that answer and are nodes, after the stages so far.
	members map[string]bool
	// lead is the control plane that runs the commands for the whole cluster.
	lead spec.Host

	// joining are the hosts that the plan makes nodes, until it has waited for them.
	joining []spec.Host
	// addonsDone says that the plan has the stages for charts and manifests.
	addonsDone bool
	// networkAddons are those without which the cluster has no pod network.
	networkAddons []Addon
	refusals      failure.List // of single hosts
	err           error
	// lateMarks are the Nodes whose labels, taints and cordon come back after their join.
	lateMarks []corev1.Node
}

// build checks that the hosts belong together, lets describe add the stages, and verifies the
// invariants. If they hold only without some workers or load balancers, it plans again without those.
func build(s *spec.Spec, state *State, o Options, i intent, describe func(*builder)) (*Plan, error) {
	var skipped []*violation
	if i.rescues() {
		skipped = newBuilder(s, state, o, i).strangers()
	}
	for {
		rest := *state
		rest.Hosts = maps.Clone(state.Hosts)
		for _, v := range skipped {
			delete(rest.Hosts, v.host)
		}
		b := newBuilder(s, &rest, o, i)
		b.checkIdentities()
		if !b.refused() && b.checks(Ownership) {
			b.checkDescribed()
		}
		if !b.refused() {
			describe(b)
		}
		var found []*violation
		if !b.refused() {
			found = b.verify(state)
		}
		if aside := b.setAside(found); len(aside) > 0 {
			skipped = append(skipped, aside...)
			continue
		}
		for _, v := range where(found, func(v *violation) bool { return !v.skippable }) {
			b.refusals.Add(v.host, v.fault)
		}
		if b.refused() {
			return nil, cmp.Or(b.refusals.Err(), b.err)
		}
		if len(found) > 0 {
			skipped = append(skipped, found...)
			continue
		}
		for _, v := range skipped {
			fixes, _ := advice.Of(v.host).Fixes(v.fault.Fixes, v.fault.Actions)
			b.skip(v.host+" is left alone", v.fault.Error(), fixes...)
		}
		b.Questions, b.Regardless = b.questions(), b.regardless()
		b.Rescues = i.rescues()
		b.Observers = names(b.joined(spec.ControlPlane))
		return &b.Plan, nil
	}
}

func newBuilder(s *spec.Spec, state *State, o Options, i intent) *builder {
	b := &builder{spec: s, state: state, options: o, intent: i, nodes: map[string]health.Node{}, members: map[string]bool{}}
	b.Stages = []Stage{}
	for _, h := range s.Hosts {
		b.members[h.Name] = b.facts(h).Joined()
		if state.Cluster != nil && state.Cluster.Via == h.Name {
			b.lead = h
		}
	}
	if state.Cluster != nil {
		for _, n := range state.Cluster.Status.Nodes.Items {
			b.nodes[n.Name] = n
		}
	}
	b.Target = b.identify()
	return b
}

// stacked reports whether the control planes have the cluster's data in their own etcd.
func (b *builder) stacked() bool {
	if c := b.state.Cluster; c != nil && c.Config != nil {
		return c.Config.Etcd.External == nil && c.Config.Datastore == nil
	}
	return b.spec.Stacked()
}

func (b *builder) refused() bool { return b.err != nil || b.refusals.Err() != nil }

// fail ends the plan with the first error that is not nil.
func (b *builder) fail(err error) { b.err = cmp.Or(b.err, err) }

func (b *builder) refuse(h spec.Host, what string, fixes ...string) {
	b.refusals.Add(h.Name, phases.CodeUnsafe.Fault(what, nil, fixes...))
}

func (b *builder) skip(what, why string, fixes ...string) {
	b.Skipped = append(b.Skipped, phases.Finding{What: what, Why: why, Fix: fixes})
}

func (b *builder) note(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(b.Notes, note) {
		b.Notes = append(b.Notes, note)
	}
}

// continueAfter makes this the first of two plans.
func (b *builder) continueAfter(what string) {
	b.Continues = true
	b.note("this plan is for %s; apply then plans the rest of the file, and asks again", what)
}

// caveat adds a note that still holds after the run.
func (b *builder) caveat(note string) {
	if !slices.Contains(b.Caveats, note) {
		b.Caveats, b.Notes = append(b.Caveats, note), append(b.Notes, note)
	}
}

// encoded returns the data of an encoder, and records its error.
func (b *builder) encoded(data []byte, err error) []byte {
	b.fail(err)
	return data
}

// add appends a stage with those tasks that have steps, if there are any.
func (b *builder) add(s Stage, tasks ...Task) {
	s.Tasks = where(tasks, func(t Task) bool { return len(t.Steps) > 0 })
	if slices.ContainsFunc(s.Needs, func(a Addon) bool { return slices.Contains(b.Postponed, a) }) {
		b.Postponed = append(b.Postponed, s.Addon)
		return
	}
	if len(s.Tasks) > 0 {
		b.Stages = append(b.Stages, s)
	}
}

// facts returns nil for a host that was not asked, or does not answer.
func (b *builder) facts(h spec.Host) *HostState { return b.state.Hosts[h.Name] }

func (b *builder) silent(h spec.Host) bool { return b.state.Silent[h.Name] != "" }

func (b *builder) lost(h spec.Host) bool { return slices.Contains(b.options.Lost, h.Name) }

// answering returns the hosts that answer, in the order of the roles.
func (b *builder) answering(roles ...spec.Role) (hosts []spec.Host) {
	for _, role := range roles {
		hosts = append(hosts, where(b.spec.Hosts, func(h spec.Host) bool { return h.Role == role && b.facts(h) != nil })...)
	}
	return hosts
}

// present is answering without the absent hosts.
func (b *builder) present(roles ...spec.Role) []spec.Host {
	return where(b.answering(roles...), func(h spec.Host) bool { return !h.Absent })
}

// joined is answering for the members.
func (b *builder) joined(roles ...spec.Role) []spec.Host {
	return where(b.answering(roles...), func(h spec.Host) bool { return b.members[h.Name] })
}

// followers is joined without the lead.
func (b *builder) followers(roles ...spec.Role) []spec.Host {
	return where(b.joined(roles...), func(h spec.Host) bool { return h.Name != b.lead.Name })
}

// known reports whether the cluster, or the etcd of the etcd hosts, lists a host now.
func (b *builder) known(h spec.Host) bool {
	if h.Role == spec.Etcd {
		return b.etcdMember(h) != nil
	}
	_, isNode := b.nodes[h.Name]
	return isNode || h.Role == spec.ControlPlane && b.state.Cluster != nil && Knows(b.state.Cluster.Status, h.Name)
}

// restart returns a step that may restart a node's components.
func (b *builder) restart(h spec.Host, args ...string) Step {
	if h.Role != spec.Worker && b.options.AllowOutage {
		args = append(slices.Clip(args), "--allow-outage")
	}
	return hactl(h, args...).does(Restarts)
}

// roll adds a rolling stage with one step for each host.
func (b *builder) roll(name, reason string, hosts []spec.Host, step func(spec.Host) Step) {
	b.add(Stage{Name: name, Pace: Rolling}, tasks(hosts, reason, func(h spec.Host) []Step {
		return []Step{step(h)}
	})...)
}

func task(h spec.Host, reason string, steps ...Step) Task {
	return Task{Host: h.Name, Role: h.Role, Reason: reason, Steps: steps}
}

func tasks(hosts []spec.Host, reason string, steps func(spec.Host) []Step) (list []Task) {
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
