package verify

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// mostConsequences keeps the plan of a large cluster readable. Each drain names its own, too.
const mostConsequences = 50

// applications judges the invariant Available, by what a control plane has said of each node's drain.
type applications struct {
	*checker
	// Earlier steps may have removed an obstacle: moreRoom by new nodes, labels or taints, and
	// newAddons by a chart or a manifest that brings a webhook back. The drain then asks again.
	moreRoom, newAddons bool
	judged              map[string]bool
}

// verifyAvailability returns the first drain that would take an application down, and records what the
// others cost.
func (c *checker) verifyAvailability() *Violation {
	if c.State.Cluster == nil || !c.checks(Available) {
		return nil
	}
	a := &applications{checker: c, judged: map[string]bool{}}
	for _, stage := range c.plan.Stages {
		if v := a.checkCordons(stage); v != nil {
			return v
		}
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				if v := a.advance(s); v != nil {
					return v
				}
			}
		}
		a.newAddons = a.newAddons || stage.Addon != ""
	}
	for _, target := range c.State.Cluster.Unmatched {
		a.consequence(drain.Unmatched(target))
	}
	if more := len(c.plan.Consequences) - mostConsequences; more > 0 {
		c.plan.Consequences = append(c.plan.Consequences[:mostConsequences], fmt.Sprintf("and %d more", more))
	}
	return nil
}

func (a *applications) advance(s step.Step) *Violation {
	a.moreRoom = a.moreRoom || s.Has(step.AddsNode, step.LabelsNodes)
	for _, node := range s.Subjects(step.EvictsPods) {
		if v := a.judgeDrain(a.State.Cluster.Drains[node]); v != nil {
			return v
		}
	}
	for _, node := range s.Subjects(step.RemovesNode) {
		a.judgeVolumes(a.State.Cluster.Drains[node])
	}
	return nil
}

func (a *applications) judgeDrain(d nodeinfo.Drain) *Violation {
	d.Workloads = where(d.Workloads, func(w nodeinfo.Workload) bool { return !a.mayChange(d, w) })
	consent := drain.Consent{AllowDisruption: a.Consent.AllowDisruption, EvictUnmanaged: a.Consent.EvictUnmanaged}
	if fault := drain.Refusal(d, consent); fault != nil {
		return &Violation{Host: d.Node, Fault: fault}
	}
	for _, line := range drain.Consequences(d) {
		a.consequence(line)
	}
	return nil
}

// mayChange reports whether earlier steps may remove the obstacle of a workload, and then says so.
func (a *applications) mayChange(d nodeinfo.Drain, w nodeinfo.Workload) bool {
	lacksNode := w.Obstacle == nodeinfo.NoRoom || w.Obstacle == nodeinfo.Tied
	if !(lacksNode && a.moreRoom || w.Obstacle == nodeinfo.Refused && a.newAddons) {
		return false
	}
	switch title := textfile.Foreign(w.Title()); {
	case d.Blocks(w):
		a.note("unless the earlier steps change it, the drain of %s stops for %s: %s", d.Node, title, w.Detail)
	case w.Down():
		a.consequence(fmt.Sprintf("%s may be down with %s: %s", title, d.Node, w.Detail))
	}
	return true
}

func (a *applications) consequence(line string) {
	if !slices.Contains(a.plan.Consequences, line) {
		a.plan.Consequences = append(a.plan.Consequences, line)
	}
}

// judgeVolumes records the data that leaves with a node. That of a lost host is gone already.
func (a *applications) judgeVolumes(d nodeinfo.Drain) {
	if a.judged[d.Node] {
		return
	}
	a.judged[d.Node] = true
	for _, v := range d.Volumes {
		volume := textfile.Foreign(fmt.Sprintf("the volume %s of the claim %s", v.Name, v.Claim))
		if slices.Contains(a.Consent.Lost, d.Node) {
			step.AddCaveat(a.plan, d.Node+" had the only copy of "+volume+"; restore its data, or delete the claim")
		} else {
			a.plan.DataLoss = append(a.plan.DataLoss, d.Node+" has the only copy of "+volume)
		}
	}
}

// checkCordons refuses a stage that would wait for ever, because others have cordoned as many workers
// as may be unavailable.
func (a *applications) checkCordons(stage step.Stage) *Violation {
	drains := where(stage.Tasks, func(t step.Task) bool { return t.Role == spec.Worker && t.Has(step.EvictsPods) })
	next := slices.IndexFunc(drains, func(t step.Task) bool { return a.Nodes[t.Host].Ready && !a.Nodes[t.Host].Cordoned })
	if next < 0 || a.Consent.AllowDisruption {
		return nil
	}
	cordoned := where(a.Spec.Present(spec.Worker), func(h spec.Host) bool {
		node := a.State.Cluster.Nodes[h.Name]
		comesBack := drain.Pending(&node) && slices.ContainsFunc(a.plan.Stages, func(s step.Stage) bool {
			return slices.ContainsFunc(s.Tasks, func(t step.Task) bool { return t.Host == h.Name && t.Has(step.EvictsPods, step.Resumes) })
		})
		isSpared := !a.Spec.HasMaxUnavailable && slices.Contains(a.plan.BadWorkers, h.Name)
		return a.Nodes[h.Name].Cordoned && !comesBack && !isSpared
	})
	if len(cordoned) < a.Spec.MaxUnavailable {
		return nil
	}
	var names []string
	for _, h := range cordoned {
		names = append(names, h.Name)
	}
	return Violates(drains[next].Host, fmt.Sprintf("its drain would exceed maxUnavailable, which is %d", a.Spec.MaxUnavailable),
		errors.New("these workers are cordoned: "+report.Names(names, report.Most)),
		"if their maintenance has ended: "+advice.On(advice.AnyControlPlane, "kubectl uncordon "+cordoned[0].Name),
		fmt.Sprintf("or set maxUnavailable: %d", len(cordoned)+1), "to go on regardless: --allow-disruption")
}
