package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/drain"
	"github.com/hactl/hactl/phases/shared/report"
)

// drainer returns the control plane that drains a node. A worker cannot see whether its pods have
// come back elsewhere.
func (b *builder) drainer(h spec.Host) spec.Host {
	if h.Role == spec.ControlPlane {
		return h
	}
	return b.lead
}

// regardless reports whether the run goes on whatever happens to applications.
func (b *builder) regardless() bool { return b.options.AllowDisruption || !b.checks(Available) }

// evicting declares that a step evicts the pods of a node, and gives it the user's decisions.
func (b *builder) evicting(s Step, node spec.Host) Step {
	if b.regardless() {
		s = s.with("--allow-disruption")
	}
	if b.options.EvictUnmanaged {
		s = s.with("--evict-unmanaged")
	}
	return b.withDrainFlags(s).also(EvictsPods.of(node.Name))
}

func (b *builder) withDrainFlags(s Step) Step {
	s = s.with(b.spec.ExceptionFlags()...)
	if limit := b.options.DrainLimit; limit != 0 {
		return s.with("--drain-timeout", limit.String())
	}
	return s
}

// drained returns a task whose steps run on an empty node, and which ends when the node's workloads are
// available again. One of the steps must lift the cordon.
func (b *builder) drained(h spec.Host, reason string, steps ...Step) Task {
	on := b.drainer(h)
	evict := b.evicting(hactl(on, "node", "drain", h.Name).does(Cordons.of(h.Name)), h).with("--remember").as(Drain)
	t := task(h, reason, slices.Concat([]Step{evict}, steps)...)
	t.AfterFailure = []Step{hactl(h, "node", "resume", "--timeout", "30s").does(Resumes)}
	if b.regardless() {
		return t
	}
	ask := hactl(on, "node", "drain", h.Name, "--dry-run").does(Reads).as(Forecast).titled("ask about the pods of " + h.Name)
	ask = ask.with(b.spec.ExceptionFlags()...)
	await := b.withDrainFlags(hactl(on, "node", "await-workloads", "-").does(Reads)).as(AwaitWorkloads)
	t.Steps = slices.Concat([]Step{ask}, t.Steps, []Step{await.titled("wait for the workloads of " + h.Name)})
	return t
}

// drainForGood returns the step that empties the first of the leaving nodes, after it has cordoned all
// of them. It ends when the pods run elsewhere.
func (b *builder) drainForGood(leaving []spec.Host) Step {
	h := leaving[0]
	s := hactl(b.lead, "node", "drain", h.Name, "--leaving", strings.Join(names(leaving), ",")).does(Cordons.of(h.Name))
	for _, other := range leaving[1:] {
		s = s.also(Cordons.of(other.Name))
	}
	return b.evicting(s, h).with("--remember").as(Drain)
}

// awaited returns the nodes whose workloads an earlier run has not seen back.
func (b *builder) awaited() []string {
	if b.state.Cluster == nil {
		return nil
	}
	return b.state.Cluster.Status.Awaited
}

// awaitRemembered ends a plan with the waits that are left: those of an earlier run, and those for pods
// that can only be placed once a Node is deleted. It comes last, because the plan may be what brings them back.
func (b *builder) awaitRemembered() {
	nodes := where(b.awaited(), func(name string) bool {
		node := b.now().Nodes[name]
		return len(b.Stages) > 0 || !drain.Pending(&node)
	})
	for _, d := range b.now().Drains {
		if d.Leaves && slices.ContainsFunc(d.Workloads, func(w nodeinfo.Workload) bool { return w.Spread }) {
			nodes = append(nodes, d.Node)
		}
	}
	if len(nodes) == 0 || b.refused() {
		return
	}
	slices.Sort(nodes)
	await := b.withDrainFlags(hactl(b.lead, "node", "await-workloads").does(Reads))
	if b.regardless() {
		await = await.with("--allow-disruption")
	}
	reason := "the workloads of " + phases.Foreign(report.Names(slices.Compact(nodes), report.Most)) + " have yet to be seen back"
	b.add(Stage{Name: "wait for workloads", Pace: Serial}, task(b.lead, reason, await))
}

// Questions are the nodes whose drains a plan must know, to be judged by the invariant Available.
type Questions struct {
	// Nodes includes those that are Leaving.
	Nodes, Leaving []string
	// Flags have the file's exceptions.
	Flags []string
	// Needed says that the plan must not run without the answers.
	Needed bool
}

// questions returns those of the finished plan.
func (b *builder) questions() (q Questions) {
	if b.state.Cluster == nil || b.intent != converge && b.intent != maintain {
		return q
	}
	q.Flags = b.spec.ExceptionFlags()
	add := func(list *[]string, name string) {
		if _, isNode := b.nodes[name]; isNode && !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				for _, name := range slices.Concat(s.Subjects(EvictsPods), s.Subjects(RemovesNode)) {
					add(&q.Nodes, name)
					q.Needed = q.Needed || !b.regardless() && !slices.Contains(b.options.Lost, name)
				}
				for _, name := range s.Subjects(RemovesNode) {
					add(&q.Leaving, name)
				}
			}
		}
	}
	return q
}
