package health

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Finding returns damage as a finding. Repair is the command that applies remedies.
func Finding(d nodeinfo.Damage, repair string) faults.Finding {
	f := faults.Finding{What: d.What(), Why: why(d), Node: d.Node, Thing: d.Thing}
	own, mend := d.Fix, faults.Here.Run("", repair)
	if strings.HasPrefix(repair, "hactl cluster ") {
		mend.Place = faults.Operator
	}
	switch {
	case len(d.Remedies) == 0:
		return f.With(own...)
	case len(d.Tried) > 0:
		return f.With(own...).With(mend.Under("when that is out of the way"))
	case d.Kind == nodeinfo.KindObject:
		return f.With(mend).With(own...)
	}
	return f.With(mend)
}

func why(d nodeinfo.Damage) string { return strings.Join(slices.Concat(d.Evidence, d.Tried), "\n") }

// PrintPlanned writes damage with what a repair would do about it.
func PrintPlanned(p *report.Printer, d nodeinfo.Damage) {
	if len(d.Remedies) == 0 {
		PrintLeft(p, d)
		return
	}
	printDamage(p, "damage", d)
	var steps []string
	for _, r := range d.Remedies {
		steps = append(steps, r.Text())
	}
	p.Line("  plan   %s", strings.Join(steps, "; failing that, "))
}

// PrintLeft writes damage with what the user can do about it.
func PrintLeft(p *report.Printer, d nodeinfo.Damage) {
	printDamage(p, "left to you", d)
	for _, a := range d.Fix {
		p.Line("  %-5s  %s", a.Label(), a)
	}
	if len(d.Fix) == 0 {
		p.Line("  fix    %s", lastResort(d))
	}
}

// lastResort is the advice for damage that has none of its own.
func lastResort(d nodeinfo.Damage) string {
	if d.Node == "" {
		return "remove what keeps the API from accepting it, and repair again"
	}
	return "remove what is in the way and repair again, or let the host rejoin; see: hactl help troubleshooting.md if-a-repair-is-not-enough"
}

func printDamage(p *report.Printer, heading string, d nodeinfo.Damage) {
	p.Line("%s: %s", heading, d.What())
	if why(d) != "" {
		p.Line("  why    %s", why(d))
	}
}

// consequence is the reason of a finding that damage explains.
const consequence = "this follows from the damage above"

// Explain puts damage before the findings, in the place of any that an earlier call has put there.
// A finding about the same thing goes, and one that the damage explains loses its advice, which
// would lead away from the cause. Repair is the command that applies remedies.
func (s *Status) Explain(damage []nodeinfo.Damage, repair string) {
	earlier := s.Damage
	rest := s.Findings[min(len(earlier), len(s.Findings)):]
	s.Damage, s.Findings = damage, []faults.Finding{}
	for _, d := range damage {
		s.Findings = append(s.Findings, Finding(d, repair))
	}
	for _, f := range rest {
		if i := slices.IndexFunc(damage, func(d nodeinfo.Damage) bool { return s.repeats(f, d) }); i >= 0 {
			continue
		}
		if s.follows(f) {
			f.Why, f.Fix = consequence, nil
		}
		s.Findings = append(s.Findings, f)
	}
	s.Healthy = len(s.Findings) == 0 && (s.Healthy || len(earlier) > 0)
}
