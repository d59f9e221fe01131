package plan

import (
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// checkRanges compares the ranges for pods and Services with the addresses and routes of the new hosts. It
// refuses a range that contains one, but only while the file can still choose another.
func (p *preparer) checkRanges() {
	hosts := p.newHosts()
	if len(hosts) == 0 {
		return
	}
	isCreation := p.Intent == view.Converge && p.State.Cluster == nil && p.Facts(p.lead).Journal == ""
	if isCreation && len(p.Spec.Unbuildable) > 0 { // the file itself is refused, and no check can be ignored for that
		return
	}
	var uses []ranges.Use
	for _, h := range hosts {
		uses = append(uses, p.usesOf(h)...)
	}
	byHost := map[string][]ranges.Conflict{}
	for _, c := range p.cluster.Ranges().Compare(uses) {
		byHost[c.Use.Host] = append(byHost[c.Use.Host], c)
	}
	var warnings []string
	warned := map[string][]string{}
	for _, h := range hosts {
		var refused []ranges.Conflict
		for _, c := range byHost[h.Name] {
			warning := c.LateWarning()
			if isCreation {
				warning = c.Warning()
			}
			if isCreation && c.IsInside() && !p.ignoresRanges(h) {
				refused = append(refused, c)
				continue
			}
			if warned[warning] == nil {
				warnings = append(warnings, warning)
			}
			warned[warning] = append(warned[warning], h.Name)
		}
		p.refusals.Add(h.Name, rangesFault(refused))
	}
	for _, warning := range warnings[:min(len(warnings), report.Most)] {
		p.note("%s: %s", report.Names(warned[warning], report.Most), warning)
	}
}

// usesOf returns what the ranges must avoid on a host. One that runs no pods keeps its routes.
func (p *preparer) usesOf(h spec.Host) []ranges.Use {
	f := p.Facts(h)
	node := ranges.Node{Address: h.Address, Routes: f.Routes, HasPodNetwork: len(f.CNIFiles) > 0}
	if !h.Role.IsNode() {
		node.Routes = where(f.Routes, func(r ranges.Route) bool { return r.Type == ranges.LocalRoute })
	}
	own := ranges.Address(h.Address, h.Name)
	own.What = "the host's address" // hosts with the same words share a message
	list := append([]ranges.Use{own}, p.cluster.Ranges().UsesOf(node)...)
	if h.Name == p.lead.Name {
		list = append(list, p.Spec.Init(h).Machines()...)
	}
	for i := range list {
		list[i].Host = h.Name
	}
	return list
}

func (p *preparer) ignoresRanges(h spec.Host) bool {
	ignored := slices.Concat(p.Spec.Registration(h).IgnorePreflight, p.Facts(h).Resources.Ignored)
	return slices.ContainsFunc(ignored, func(name string) bool {
		return strings.EqualFold(name, ranges.CheckName) || strings.EqualFold(name, "all")
	})
}

// rangesFault returns one fault for the conflicts of a host, or nil if there is none.
func rangesFault(conflicts []ranges.Conflict) error {
	if len(conflicts) == 0 {
		return nil
	}
	var problems, fixes []string
	for _, c := range conflicts {
		problems = append(problems, c.What())
		fixes = append(fixes, c.Fix())
	}
	fixes = append(fixes, "or, if this is intentional, add "+ranges.CheckName+" to nodeRegistration.ignorePreflightErrors")
	return faults.CodePreflight.Fault(strings.Join(problems, ", and "), errors.New(ranges.Effect), fixes...)
}
