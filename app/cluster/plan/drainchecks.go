package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/drain"
)

// ChecksDueFile exists on the last node that a plan drains of those that a drain check selects, from before that
// drain until the check has passed after it. So a run after a failed or an interrupted one waits, too.
const ChecksDueFile = config.KubeletDir + "/hactl-drain-checks-due"

func (b *builder) hasDrainChecks(h spec.Host) bool { return len(b.Spec.DrainChecksOf(h)) > 0 }

// isDrained reports whether an earlier run has taken a node out of service.
func (b *builder) isDrained(h spec.Host) bool {
	if b.State.Cluster == nil {
		return b.Facts(h).ResumePending
	}
	node := b.State.Cluster.Nodes[h.Name]
	return node.Spec.Unschedulable && (drain.Pending(&node) || b.Facts(h).ResumePending)
}

func (g *guard) hostOf(t step.Task) spec.Host {
	return g.Spec.Hosts[slices.IndexFunc(g.Spec.Hosts, func(h spec.Host) bool { return h.Name == t.Host })]
}

// guardDrains adds the drain checks to a finished plan: before each drain of a node that they select, and at
// the end. It finds the drains by their effects, so that none can miss them.
func (b *builder) guardDrains() {
	planes := where(b.joined(spec.ControlPlane), func(h spec.Host) bool { return !h.Absent })
	if len(b.Spec.DrainChecks) == 0 || len(planes) == 0 || b.refused() {
		return
	}
	g := &guard{builder: b, on: planes[0], returned: map[string]bool{}, last: map[string]*step.Task{}}
	if slices.Contains(names(planes), b.lead.Name) {
		g.on = b.lead
	}
	for _, stage := range b.Stages {
		g.drainedFirst(stage.Tasks)
		for i := range stage.Tasks {
			g.before(&stage.Tasks[i])
		}
	}
	b.add(step.Stage{Name: "wait for drain checks", Pace: step.Serial}, tasks(b.Answering(spec.ControlPlane, spec.Worker),
		"it is the last node that was drained for these checks", g.after)...)
}

// guard takes the drain checks through the tasks of a plan.
type guard struct {
	*builder
	// on is the control plane that runs the checks.
	on spec.Host
	// returned has the nodes that the tasks so far have put back into service.
	returned map[string]bool
	// last has, by the name of a check, the latest task that drains one of its nodes.
	last map[string]*step.Task
}

// selects reports whether a task drains a node that has checks, or completes what followed its drain.
func (g *guard) selects(t step.Task) bool {
	return (t.Has(step.EvictsPods) || g.returns(t)) && g.hasDrainChecks(g.hostOf(t))
}

// returns reports whether a task ends the drain that an earlier run has left of its node.
func (g *guard) returns(t step.Task) bool {
	if !t.Role.IsNode() || !t.Has(step.EvictsPods, step.Resumes, step.RemovesNode) || g.returned[t.Host] {
		return false
	}
	h := g.hostOf(t)
	return !g.Lost(h) && g.Facts(h) != nil && g.isDrained(h)
}

// drainedFirst moves the tasks of drained nodes before the first check, which may not pass without these nodes.
func (g *guard) drainedFirst(list []step.Task) {
	first := slices.IndexFunc(list, func(t step.Task) bool { return g.selects(t) && !g.returns(t) })
	if first < 0 {
		return
	}
	rest, canary := list[first:], list[first].Canary
	copy(rest, append(where(rest, g.returns), where(rest, func(t step.Task) bool { return !g.returns(t) })...))
	rest[0].Canary = rest[0].Canary || canary
}

// before gives a task the checks of its node.
func (g *guard) before(t *step.Task) {
	returns, selected := g.returns(*t), g.selects(*t)
	if returns {
		g.returned[t.Host] = true
	}
	if !selected {
		return
	}
	checks := g.Spec.DrainChecksOf(g.hostOf(*t))
	for _, c := range checks {
		g.last[c.Name] = t
	}
	t.Alone = true
	if returns {
		g.note("%s is drained already, so no drain check runs before it", t.Host)
		return
	}
	t.Steps = slices.Insert(slices.Clone(t.Steps), drainBegins(*t), g.await(checks))
}

// drainBegins returns the index of the first step of a task's drain, or zero if that is over.
func drainBegins(t step.Task) int {
	return max(0, slices.IndexFunc(t.Steps, func(s step.Step) bool { return s.Action == step.Forecast || s.Has(step.EvictsPods) }))
}

// after returns the steps for a node at the end of the plan, and has its drain leave ChecksDueFile. What an
// earlier run has left is not awaited while hosts are lost: the checks may need their successors.
func (g *guard) after(h spec.Host) (steps []step.Step) {
	left := g.Facts(h).Files[ChecksDueFile] != "" && !h.Absent
	marked := left
	var due []spec.DrainCheck
	for _, c := range g.Spec.DrainChecksOf(h) {
		switch t := g.last[c.Name]; {
		case t == nil && left && len(g.options.Lost) > 0:
			g.caveat("because of --lost, the drain check " + c.Name + " is not awaited, although it has not passed since the drain of " + h.Name)
		case t == nil && left:
			due = append(due, c)
		case t != nil && t.Host == h.Name:
			due = append(due, c)
			if !marked && !h.Absent {
				mark := writeFile(h, ChecksDueFile, []byte("The drain checks have yet to pass after this node's drain.\n"))
				t.Steps, marked = slices.Insert(slices.Clone(t.Steps), drainBegins(*t), mark), true
			}
		}
	}
	if len(due) > 0 {
		steps = append(steps, g.await(due))
	}
	if marked {
		steps = append(steps, removeFile(h, ChecksDueFile))
	}
	return steps
}

func (g *guard) await(checks []spec.DrainCheck) step.Step {
	var list []string
	for _, c := range checks {
		list = append(list, c.Name)
	}
	s := action(g.on, step.AwaitChecks).does(step.Reads).Titled("await the drain checks " + strings.Join(list, ", "))
	s.DrainChecks = checks
	s.Drained = names(where(g.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return g.isDrained(h) && !g.returned[h.Name] }))
	return s
}
