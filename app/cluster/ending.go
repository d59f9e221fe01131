package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
)

const (
	// startLimit ends the wait for pods that are starting. Status makes a finding of each within about three minutes.
	startLimit = 4 * time.Minute
	// doubtLimit is how long a new finding may be stale. A kubelet pauses for up to a minute before it notices that the
	// API is back, and a load balancer takes half of that to follow.
	doubtLimit = 90 * time.Second
	// lookPause is the time between two diagnoses, each of which asks all hosts.
	lookPause = 5 * time.Second

	seeStatus = "; see: hactl cluster status"
)

// Ending is what status has found after the last step of a run.
type Ending struct {
	// Findings is what needs attention and fails the run, apart from damage.
	Findings []phases.Finding `json:"needsAttention,omitempty"`
	// Advice changes no exit code.
	Advice []string `json:"advice,omitempty"`

	// isRecovered says that the run was a recovery, and that the cluster is one and has its API.
	isRecovered bool
}

func (e *Ending) printAdvice(p *report.Printer) {
	for _, advice := range e.Advice {
		p.Line("advice: %s", advice)
	}
}

func (e *Ending) printFindings(p *report.Printer) {
	for _, f := range e.Findings[:min(len(e.Findings), mostSkipped)] {
		printFinding(p, "problem", f)
	}
	if more := len(e.Findings) - mostSkipped; more > 0 {
		p.Line("and %d more%s", more, seeStatus)
	}
}

// purpose is what distinguishes the endings of commands. Its functions may be nil.
type purpose struct {
	// mends selects what the command is there to end, and what therefore fails it however old it is.
	mends func(concern) bool
	// announces selects what the command may bring about, and leaves to another.
	announces func(concern) bool
	recovers  bool
}

// ending is what the diagnosis after a run is weighed against.
type ending struct {
	purpose
	before baseline
	plan   *step.Plan
	// reported is the damage that the result has already.
	reported []nodeinfo.Damage
	// hasFailed says that no wait can save the run.
	hasFailed bool
}

// outcome is one weighed diagnosis. Its findings and its damage fail the run, and its notes do not.
type outcome struct {
	Ending
	damage []nodeinfo.Damage
	notes  []string
	// status is nil unless the cluster is one, and has its API.
	status *health.Status
	// starting names the pods that have begun to start during the run.
	starting []string
	// doubt is why the diagnosis may only be stale, "" if it is believed at once.
	doubt string
}

// end is the last part of every run that has changed a cluster. It waits for what is only starting, and looks again
// before it believes bad news.
func (in Input) end(ctx context.Context, f *fleet.Fleet, e ending) (*outcome, error) {
	began := time.Now()
	var doubted time.Time
	for {
		seen := observe.Examine(ctx, f, in.Spec)
		o := in.weigh(e, seen, in.concernsOf(ctx, f, seen))
		if o.doubt == "" || doubted.IsZero() {
			doubted = time.Now()
		}
		awaited := ""
		switch {
		case e.hasFailed:
		case o.doubt != "" && time.Since(doubted) < doubtLimit:
			awaited = o.doubt
		case len(o.starting) > 0 && time.Since(began) < startLimit:
			awaited = "still starting: " + phases.Foreign(report.Names(o.starting, mostNamed))
		}
		if awaited == "" && ctx.Err() == nil {
			return o, nil
		}
		if ctx.Err() == nil {
			f.Notify(Event{Kind: phases.Progress, Host: in.Spec.Present(spec.ControlPlane)[0].Name, Reason: "waiting: " + awaited})
		}
		select {
		case <-ctx.Done():
			return nil, phases.CodeInterrupted.Fault("all steps have run, and need no repeating; only the diagnosis after them was interrupted",
				nil, "see how the cluster is: hactl cluster status")
		case <-time.After(lookPause):
		}
	}
}

// concernsOf judges as status does, but for a run that has the lock.
func (in Input) concernsOf(ctx context.Context, f *fleet.Fleet, seen *observe.Examination) []concern {
	seen.OwnsLock = true
	return in.judge(ctx, f, seen, 0).concerns(seen)
}

func (in Input) weigh(e ending, seen *observe.Examination, concerns []concern) *outcome {
	o := &outcome{}
	if seen.Obstacle != nil { // all other advice would work against it
		concerns = concerns[:1]
	}
	older := e.before.older(concerns)
	isAnnounced := in.announced(e, seen, concerns, older)
	var named []string
	for i, c := range concerns {
		isOwed := e.mends != nil && e.mends(c)
		switch {
		case e.repeats(c):
		case isNoRunsFault(c) || isAnnounced(c) || !isOwed && (older[i] || comesWithTime(c)):
			named = append(named, c.What)
		case c.damage != nil:
			o.damage = append(o.damage, *c.damage)
			o.suspect(c.What)
		default:
			o.Findings = append(o.Findings, c.Finding)
			o.suspect(c.What)
		}
	}
	if seen.IsChanging() { // which hides damage, and makes findings advice
		o.suspect("another command is at work on a control plane")
	}
	for _, what := range named[:min(len(named), report.Most)] {
		o.notes = append(o.notes, what+seeStatus)
	}
	if more := len(named) - report.Most; more > 0 {
		o.notes = append(o.notes, fmt.Sprintf("status has %d more findings that do not fail this run%s", more, seeStatus))
	}
	if seen.Status != nil && seen.Obstacle == nil {
		o.addStatus(e, seen.Status)
	}
	return o
}

func (o *outcome) suspect(what string) {
	if o.doubt == "" {
		o.doubt = what
	}
}

func (o *outcome) addStatus(e ending, s *health.Status) {
	o.status = s
	o.isRecovered = e.recovers
	o.Advice = slices.DeleteFunc(slices.Clone(s.Advice), func(advice string) bool { return slices.Contains(e.plan.Notes, advice) })
	o.starting = slices.DeleteFunc(slices.Clone(s.Starting), func(pod string) bool { return slices.Contains(e.before.starting, pod) })
	if len(o.starting) > 0 {
		o.notes = append(o.notes, "still starting: "+phases.Foreign(report.Names(o.starting, report.Most))+seeStatus)
	}
	if s.Incomplete {
		o.notes = append(o.notes, "some checks of the last diagnosis have run out of time, so it may have missed something"+seeStatus)
	}
	if s.Incomplete && !e.before.wasIncomplete {
		o.suspect("the status is incomplete")
	}
}

// repeats reports whether the result fails with a concern already.
func (e ending) repeats(c concern) bool {
	if c.damage != nil {
		return slices.ContainsFunc(e.reported, c.damage.Same)
	}
	return c.Code != "" && slices.ContainsFunc(e.plan.Skipped, func(f phases.Finding) bool {
		return concern{Finding: f}.subject() == c.subject()
	})
}

// announced returns a test for the concerns that the operator has been told to expect.
func (in Input) announced(e ending, seen *observe.Examination, concerns []concern, older []bool) func(concern) bool {
	aside := in.setAside(e, seen.Status)
	for i, c := range concerns {
		if code := c.subject().code; older[i] && (code == hostSilent || code == hostNotSetUp) {
			aside[c.Node] = true
		}
	}
	awaitsNetwork := in.awaitsPodNetwork(e.before, seen.Status)
	isAllTainted := func(p check.Problem) bool { return p.Code == check.CodeAllTainted }
	takesNoPods := e.plan.Check != nil && slices.ContainsFunc(e.plan.Check.Problems, isAllTainted)
	isRotating := seen.Status != nil && seen.Status.Rotation != nil
	return func(c concern) bool {
		lacksNode := takesNoPods && c.is(phases.PodsFailing) && c.Node == ""
		isRotation := isRotating && c.damage != nil && c.damage.Kind == nodeinfo.KindCommand && c.Thing == state.CARotation.Rule().Title
		lacksNetwork := awaitsNetwork && (c.is(phases.PodsFailing) || c.is(phases.MachineDown) && seen.Status.OnlyLacksPods(c.Node))
		followsHost := aside[c.Node] || c.is(phases.AddressDead) && len(aside) > 0
		isOfCommand := isRotation || e.announces != nil && e.announces(c)
		return followsHost || lacksNetwork || lacksNode || isOfCommand
	}
}

// setAside returns the hosts that a run has given up or skipped, and the nodes that its file does not list.
func (in Input) setAside(e ending, s *health.Status) map[string]bool {
	aside := map[string]bool{}
	for _, h := range in.Spec.Hosts {
		if h.Absent {
			aside[h.Name] = true
		}
	}
	for _, f := range e.plan.Skipped {
		if f.Node != "" {
			aside[f.Node] = true
		}
	}
	if s == nil {
		return aside
	}
	for _, n := range s.Nodes.Items {
		if !slices.ContainsFunc(in.Spec.Hosts, func(h spec.Host) bool { return h.Name == n.Name }) {
			aside[n.Name] = true
		}
	}
	return aside
}

// awaitsPodNetwork reports whether the operator has yet to install one, as the plan has said.
func (in Input) awaitsPodNetwork(before baseline, s *health.Status) bool {
	if s == nil || before.hadReadyNode || in.Spec.NamesPodNetwork() {
		return false
	}
	isReady := func(n health.Node) bool { return n.Ready }
	return !slices.ContainsFunc(s.Nodes.Items, isReady)
}
