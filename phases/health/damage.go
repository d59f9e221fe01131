package health

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Finding returns damage as a finding. Repair is the command that applies remedies.
func Finding(d nodeinfo.Damage, repair string) phases.Finding {
	f := phases.Finding{What: d.What(), Why: why(d), Fix: d.Fix}
	switch {
	case len(d.Remedies) == 0:
	case len(d.Tried) > 0:
		f.Fix = append(slices.Clip(d.Fix), "when that is out of the way: "+repair)
	case d.Kind == nodeinfo.KindObject:
		f.Fix = append([]string{repair}, d.Fix...)
	default:
		f.Fix = []string{repair}
	}
	return f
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
	for _, fix := range d.Fix {
		p.Line("  fix    %s", fix)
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
	s.Damage, s.Findings = damage, []phases.Finding{}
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

// repeats reports whether a finding is about a damaged thing, whose name it then begins with.
func (s *Status) repeats(f phases.Finding, d nodeinfo.Damage) bool {
	switch d.Kind {
	case nodeinfo.KindNode:
		return slices.ContainsFunc(s.planes(), func(own phases.Finding) bool { return own.What == f.What }) && strings.HasPrefix(f.What, d.Node+" ")
	case nodeinfo.KindAddress:
		return d.Node == s.Node && len(d.Evidence) > 0 && strings.HasPrefix(d.Evidence[0], f.What)
	}
	return (d.Node == s.Node || d.Node == "") && strings.HasPrefix(f.What, d.Thing+" ")
}

// follows reports whether a finding is a symptom on a damaged host, or of a damaged control plane.
func (s *Status) follows(f phases.Finding) bool {
	if s.Report == nil {
		return false
	}
	stops := func(d nodeinfo.Damage) bool {
		harmless := []nodeinfo.Condition{nodeinfo.WrongMode, nodeinfo.Disabled, nodeinfo.NoServer}
		return !d.Latent && !slices.Contains(harmless, d.Condition)
	}
	among := func(list []phases.Finding) bool {
		return slices.ContainsFunc(list, func(other phases.Finding) bool { return other.What == f.What })
	}
	// These are about the member, the API server and the endpoint that this node uses.
	own := s.endpointProblems()
	if !s.Nodes.Forbidden {
		own = append(own, s.unlisted()...)
	}
	if s.Etcd.Error != "" {
		own = append(own, s.etcd()...)
	}
	return slices.ContainsFunc(s.Damage, func(d nodeinfo.Damage) bool {
		if d.Kind == nodeinfo.KindObject {
			return s.Nodes.Forbidden && among(s.unlisted())
		}
		// Whatever status sees of a worker passes through its kubelet.
		ofWorker := slices.ContainsFunc(s.Nodes.Items, func(n Node) bool { return n.Name == d.Node && !n.ControlPlane() })
		if stops(d) && ofWorker && d.Kind != nodeinfo.KindKernel && s.namesOnly(f, d.Node) {
			return true
		}
		return stops(d) && (among(s.machines()) && strings.HasPrefix(f.What, d.Node+": ") || d.Node == s.Node && among(own))
	})
}

// namesOnly reports whether a finding names a node, and no other.
func (s *Status) namesOnly(f phases.Finding, node string) bool {
	words := strings.FieldsFunc(f.What, func(r rune) bool { return strings.ContainsRune(" ,:;()", r) })
	return slices.Contains(words, node) && !slices.ContainsFunc(s.Nodes.Items, func(n Node) bool {
		return n.Name != node && slices.Contains(words, n.Name)
	})
}
