package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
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
func (b *builder) regardless() bool { return b.options.AllowDisruption || !b.checks(verify.Available) }

// evicting declares that a step evicts the pods of a node, and gives it the user's decisions.
func (b *builder) evicting(s step.Step, node spec.Host) step.Step {
	if b.regardless() {
		s = s.With("--allow-disruption")
	}
	if b.options.EvictUnmanaged {
		s = s.With("--evict-unmanaged")
	}
	return b.withDrainFlags(s).Also(step.EvictsPods.Of(node.Name))
}

func (b *builder) withDrainFlags(s step.Step) step.Step {
	s = s.With(b.Spec.ExceptionFlags()...)
	if limit := b.options.DrainLimit; limit != 0 {
		return s.With("--drain-timeout", limit.String())
	}
	return s
}

// drained returns a task whose steps run on an empty node, and which ends when the node's workloads are
// available again. One of the steps must lift the cordon.
func (b *builder) drained(h spec.Host, reason string, steps ...step.Step) step.Task {
	on := b.drainer(h)
	evict := b.evicting(hactl(on, "node", "drain", h.Name).does(step.Cordons.Of(h.Name)), h).With("--remember").As(step.Drain)
	t := task(h, reason, slices.Concat([]step.Step{evict}, steps)...)
	t.AfterFailure = []step.Step{hactl(h, "node", "resume", "--timeout", "30s").does(step.Resumes)}
	if b.regardless() {
		return t
	}
	ask := hactl(on, "node", "drain", h.Name, "--dry-run").does(step.Reads).As(step.Forecast).Titled("ask about the pods of " + h.Name)
	ask = ask.With(b.Spec.ExceptionFlags()...)
	await := b.withDrainFlags(hactl(on, "node", "await-workloads", "-").does(step.Reads)).As(step.AwaitWorkloads)
	t.Steps = slices.Concat([]step.Step{ask}, t.Steps, []step.Step{await.Titled("wait for the workloads of " + h.Name)})
	return t
}

// awaited returns the nodes whose workloads an earlier run has not seen back.
func (b *builder) awaited() []string {
	if b.State.Cluster == nil {
		return nil
	}
	return b.State.Cluster.Status.Awaited
}

// awaitRemembered ends a plan with the waits that are left: those of an earlier run, and those for pods
// that can only be placed once a Node is deleted. It comes last, because the plan may be what brings them back.
func (b *builder) awaitRemembered() {
	nodes := where(b.awaited(), func(name string) bool {
		node := b.Now().Nodes[name]
		return len(b.Stages) > 0 || !drain.Pending(&node)
	})
	for _, d := range b.Now().Drains {
		if d.Leaves && slices.ContainsFunc(d.Workloads, func(w nodeinfo.Workload) bool { return w.Spread }) {
			nodes = append(nodes, d.Node)
		}
	}
	if len(nodes) == 0 || b.refused() {
		return
	}
	slices.Sort(nodes)
	await := b.withDrainFlags(hactl(b.lead, "node", "await-workloads").does(step.Reads))
	if b.regardless() {
		await = await.With("--allow-disruption")
	}
	reason := "the workloads of " + textfile.Foreign(report.Names(slices.Compact(nodes), report.Most)) + " have yet to be seen back"
	b.add(step.Stage{Name: "wait for workloads", Pace: step.Serial}, task(b.lead, reason, await))
}

// questions returns those of the finished plan.
func (b *builder) questions() (q step.Questions) {
	if b.State.Cluster == nil || b.Intent != view.Converge && b.Intent != view.Maintain {
		return q
	}
	q.Flags = b.Spec.ExceptionFlags()
	add := func(list *[]string, name string) {
		if _, isNode := b.Nodes[name]; isNode && !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				for _, name := range slices.Concat(s.Subjects(step.EvictsPods), s.Subjects(step.RemovesNode)) {
					add(&q.Nodes, name)
					q.Needed = q.Needed || !b.regardless() && !slices.Contains(b.options.Lost, name)
				}
				for _, name := range s.Subjects(step.RemovesNode) {
					add(&q.Leaving, name)
				}
			}
		}
	}
	return q
}
