package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
)

// Settlement says what becomes of manual changes.
type Settlement struct {
	// Drop reverts them; otherwise they are adopted. All includes those that were adopted before.
	Drop, All bool
	// Names has those of the files and objects, by the host that settles them.
	Names map[string][]string
}

// settler plans what becomes of manual changes.
type settler struct {
	*builder
	Settlement
}

// Settle returns the plan that adopts or reverts exactly the changes that the user has seen.
func Settle(s *spec.Spec, state *view.State, o Options, what Settlement) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		p := &settler{builder: b, Settlement: what}
		p.plan()
	})
}

func (p *settler) plan() {
	if p.State.Cluster == nil {
		p.failUnavailable()
		return
	}
	var list []step.Task
	for _, h := range p.joined(spec.ControlPlane, spec.Worker) {
		if names := p.Names[h.Name]; len(names) > 0 {
			list = append(list, task(h, "for "+textfile.Foreign(report.Names(names, 3)), p.settle(h)))
		}
	}
	switch {
	case !p.Drop:
		p.add(step.Stage{Name: "adopt", Pace: step.Serial}, list...)
	case len(list) > 0 && !p.blocked("reverting the changes"):
		p.add(step.Stage{Name: "revert", Pace: step.Rolling}, list...)
		p.prove()
	}
}

func (p *settler) settle(h spec.Host) step.Step {
	s := hactl(h, "diff", "--adopt").does(step.WritesFiles, step.WritesObjects)
	if p.Drop {
		s = p.restart(h, "diff", "--drop").Also(step.AffectsPods)
	}
	if p.Drop && p.All {
		s = s.With("--all")
	}
	s.Partial = true // the comparison after the run shows what is left
	return s.With("--").With(p.Names[h.Name]...)
}
