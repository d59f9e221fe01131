// Package summary says what a finished plan changes, and what that costs. It reads only the effects and the
// changes that the steps declare, so it serves every planner.
package summary

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/controlplane/survival"
)

type summarizer struct {
	*step.Plan
	*view.View
	unchecked verify.Invariant
}

// Add fills in the Changes and the Cost of a plan that has been verified, except for the invariant unchecked.
// The verifier has added the changes of versions.
func Add(p *step.Plan, v *view.View, unchecked verify.Invariant) {
	if len(p.Stages) == 0 {
		return
	}
	s := &summarizer{Plan: p, View: v, unchecked: unchecked}
	versions := p.Changes
	p.Changes = nil
	s.addDeclared()
	s.addHosts()
	p.Changes = append(p.Changes, withoutStopovers(versions)...)
	if len(p.Changes) == 0 || v.Intent == view.Maintain || v.Intent == view.Rescue { // the file is not their cause
		s.addStages()
	}
	p.Cost = s.cost()
	if v.State.API.Need == survival.Endpoint && v.Intent != view.Destroy {
		step.AddNote(p, "API servers run, but the endpoint does not lead to them now; see why: hactl cluster status")
	}
}

// addDeclared adds the lines that the planners have given their stages and steps.
func (s *summarizer) addDeclared() {
	for _, stage := range s.Stages {
		for _, t := range stage.Tasks {
			if stage.Summary != "" {
				step.AddChange(s.Plan, step.Altered(stage.Summary, "", "").On(t.Host))
			}
			for _, st := range t.Steps {
				for _, c := range st.Changes {
					step.AddChange(s.Plan, c)
				}
			}
		}
	}
}

// withoutStopovers makes one change of those that take the same program on the same hosts through several versions.
func withoutStopovers(versions []step.Change) (list []step.Change) {
	for _, c := range versions {
		isSame := func(first step.Change) bool { return first.What == c.What && slices.Equal(first.Hosts, c.Hosts) }
		if i := slices.IndexFunc(list, isSame); i >= 0 {
			list[i].To = c.To
		} else {
			list = append(list, c)
		}
	}
	return list
}

// subjects returns the hosts on which the plan has one of the effects.
func (s *summarizer) subjects(kinds ...step.EffectKind) (hosts []string) {
	found := map[string]bool{}
	for _, stage := range s.Stages {
		for _, t := range stage.Tasks {
			for _, st := range t.Steps {
				for _, e := range st.Effects {
					if name := st.SubjectOf(e); slices.Contains(kinds, e.Kind) && !found[name] {
						found[name] = true
						hosts = append(hosts, name)
					}
				}
			}
		}
	}
	return hosts
}

// addHosts adds a line for each host that comes or goes.
func (s *summarizer) addHosts() {
	joining := s.subjects(step.AddsNode, step.AddsMember)
	leaving := s.subjects(step.RemovesNode, step.RemovesMember)
	balancers := s.subjects(step.StartsBalancer)
	for _, role := range view.AllRoles {
		for _, h := range s.Spec.Hosts {
			if h.Role != role {
				continue
			}
			isInService := cmp.Or(s.Facts(h), &view.HostState{}).InService()
			joins := slices.Contains(joining, h.Name)
			starts := role == spec.LoadBalancer && slices.Contains(balancers, h.Name)
			leaves := slices.Contains(leaving, h.Name) || s.goes(h) && s.retires(h)
			about := string(role) + ", " + h.Address.String()
			switch {
			case leaves && joins:
				s.Changes = append(s.Changes, step.Change{Kind: step.Alters, What: h.Name, To: "is reset, and joins again"})
			case (joins || starts) && !isInService:
				s.Changes = append(s.Changes, step.Change{Kind: step.Adds, What: h.Name, To: about})
			case leaves && s.goes(h):
				s.Changes = append(s.Changes, step.Change{Kind: step.Removes, What: h.Name, From: about})
			}
		}
	}
}

// goes reports whether a host is to be no part of a cluster after the run.
func (s *summarizer) goes(h spec.Host) bool { return h.Absent || s.Intent == view.Destroy }

// retires reports whether the plan stops a host's services, or deletes its data.
func (s *summarizer) retires(h spec.Host) bool {
	return slices.ContainsFunc(s.Stages, func(stage step.Stage) bool {
		return slices.ContainsFunc(stage.Tasks, func(t step.Task) bool {
			return t.Host == h.Name && t.Has(step.Stops, step.DeletesData)
		})
	})
}

// addStages adds the names of the stages that change something and have no line yet.
func (s *summarizer) addStages() {
	writes := func(st step.Step) bool { return !st.Has(step.Reads) }
	for _, stage := range s.Stages {
		if stage.OnFailure == step.CleanUp || stage.Summary != "" || stage.Prepares {
			continue
		}
		for _, t := range stage.Tasks {
			if slices.ContainsFunc(t.Steps, writes) {
				step.AddChange(s.Plan, step.Altered(stage.Name, "", "").On(t.Host))
			}
		}
	}
}

func (s *summarizer) cost() *step.Cost {
	cost := &step.Cost{Reboots: s.subjects(step.Reboots), Drains: s.subjects(step.EvictsPods), API: s.availability()}
	stopping := s.subjects(step.Restarts, step.PausesMember, step.Stops)
	for _, name := range s.subjects(step.Restarts, step.PausesMember, step.Stops, step.RestartsServices) {
		h := s.HostNamed(name)
		switch f := s.Facts(h); {
		case f == nil, !f.InService(), s.goes(h): // it comes or goes
		case slices.Contains(cost.Reboots, name):
		case h.Role != spec.Worker && slices.Contains(stopping, name):
			cost.Restarts = append(cost.Restarts, name)
		default:
			cost.ServiceRestarts = append(cost.ServiceRestarts, name)
		}
	}
	return cost
}

func (s *summarizer) availability() step.Availability {
	has := func(kinds ...step.EffectKind) bool { return len(s.subjects(kinds...)) > 0 }
	planes := s.Spec.Present(spec.ControlPlane)
	isNew := s.Intent == view.Converge && s.State.Cluster == nil && s.Target == nil
	works := s.State.API.Answer == survival.Yes
	restartsOnlyPlane := len(planes) == 1 && s.Intent.Rescues() &&
		slices.Contains(s.subjects(step.RestartsServices), planes[0].Name)
	switch {
	case s.Intent == view.Destroy:
		return step.Destroyed
	case isNew:
		return ""
	case s.State.API.Answer == survival.No, !works && s.State.Unavailable != nil:
		return step.Down
	case has(step.RecoversEtcd), step.Restores(s.Plan), s.needsOutage():
		return step.Interrupted
	case s.ClientsMayWait, restartsOnlyPlane, s.Intent == view.Relocate, s.Intent == view.Rebuild:
		return step.MayPause
	case !works, s.State.Cluster == nil: // too little is known for a promise
		return step.MayPause
	}
	return step.Available
}

// needsOutage reports whether the plan would be refused without --allow-outage.
func (s *summarizer) needsOutage() bool {
	if !s.Consent.AllowOutage {
		return false
	}
	strict := *s.View
	strict.Consent.AllowOutage = false
	trial := *s.Plan // the verifier appends to these lists
	trial.Notes = nil
	trial.Consequences = nil
	trial.DataLoss = nil
	trial.Changes = nil
	refused := len(verify.Check(s.unchecked, &strict, &trial)) > 0
	s.ClientsMayWait = s.ClientsMayWait || trial.ClientsMayWait
	return refused
}
