package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Settlement says what becomes of manual changes.
type Settlement struct {
	// Drop reverts them; otherwise they are adopted. All includes those that were adopted before.
	Drop, All bool
	// Names has those of the files and objects, by the host that settles them.
	Names map[string][]string
}

// Settle returns the plan that adopts or reverts exactly the changes that the user has seen.
func Settle(s *spec.Spec, state *view.State, o Options, what Settlement) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		if state.Cluster == nil {
			b.failUnavailable()
			return
		}
		var list []step.Task
		for _, h := range b.joined(spec.ControlPlane, spec.Worker) {
			if names := what.Names[h.Name]; len(names) > 0 {
				list = append(list, task(h, "for "+phases.Foreign(report.Names(names, 3)), b.settle(h, what)))
			}
		}
		switch {
		case !what.Drop:
			b.add(step.Stage{Name: "adopt", Pace: step.Serial}, list...)
		case len(list) > 0 && !b.blocked("reverting the changes"):
			b.add(step.Stage{Name: "revert", Pace: step.Rolling}, list...)
			b.prove()
		}
	})
}

func (b *builder) settle(h spec.Host, what Settlement) step.Step {
	s := hactl(h, "diff", "--adopt").does(step.WritesFiles, step.WritesObjects)
	if what.Drop {
		s = b.restart(h, "diff", "--drop").Also(step.AffectsPods)
	}
	if what.Drop && what.All {
		s = s.With("--all")
	}
	s.Partial = true // the comparison after the run shows what is left
	return s.With("--").With(what.Names[h.Name]...)
}
