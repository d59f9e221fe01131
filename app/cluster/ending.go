package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
)

const (
	// startLimit ends the wait for pods that are starting. Status makes a finding of each within about three minutes.
	startLimit = 4 * time.Minute
	// doubtLimit is how long a new finding may be stale. A kubelet pauses for up to a minute before it notices that the
	// API is back, and a load balancer takes half of that to follow.
	doubtLimit = 90 * time.Second
	// lookPause is the time between two diagnoses, each of which asks all hosts. Within the first of these pauses, when
	// most pods finish their start, it is only earlyPause.
	lookPause  = 5 * time.Second
	earlyPause = time.Second

	seeStatus = "; see: hactl cluster status"
)

// Ending is what status has found after the last step of a run.
type Ending struct {
	// Findings is what needs attention and fails the run, apart from damage.
	Findings []faults.Finding `json:"needsAttention,omitempty"`
	// Advice changes no exit code.
	Advice []string `json:"advice,omitempty"`

	// isRecovered says that the run was a recovery, and that the cluster is one and has its API.
	isRecovered bool
	// isTroubled says that a run without steps has named findings.
	isTroubled bool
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
	// appliesFile says that the command is there to make the cluster match the file.
	appliesFile bool
	recovers    bool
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
	// seen is a search for damage after the last step, which may save the first look. It may be nil.
	seen *observe.Examination
}

// outcome is one weighed diagnosis. Its findings and its damage fail the run, and its notes do not.
type outcome struct {
	Ending
	damage []nodeinfo.Damage
	notes  []string
	// status is nil unless the cluster is one, and has its API.
	status *health.Status
	// failing has the concerns behind the findings and the damage.
	failing []concern
	// starting names the pods that are not ready yet.
	starting []string
	// gap is why the diagnosis may have missed something, or "".
	gap string
}

// end is the last part of every run that has changed a cluster. It waits for what is only starting, and looks again
// before it believes bad news.
func (in Input) end(ctx context.Context, f *fleet.Fleet, e ending) (*outcome, error) {
	w := watch{began: time.Now(), firstSeen: map[subject]time.Time{}}
	for {
		o := in.look(ctx, f, e)
		e.seen = nil
		awaited := ""
		if !e.hasFailed {
			awaited = w.awaits(o, time.Now())
		}
		if awaited == "" && ctx.Err() == nil {
			return o, nil
		}
		if ctx.Err() == nil {
			w.last = awaited
			f.Notify(Event{Kind: workflow.Progress, Host: in.Spec.Present(spec.ControlPlane)[0].Name, Reason: "waiting: " + awaited})
		}
		pause := lookPause
		if time.Since(w.began) < lookPause {
			pause = earlyPause
		}
		select {
		case <-ctx.Done():
			return nil, e.interrupted(w.last)
		case <-time.After(pause):
		}
	}
}

// look weighs one diagnosis. It takes no bad news from an earlier search, after which the plan may have waited.
func (in Input) look(ctx context.Context, f *fleet.Fleet, e ending) *outcome {
	if e.seen.Reuse(ctx, f) {
		if o := in.weigh(e, e.seen, in.concernsOf(ctx, f, e.seen)); len(o.failing) == 0 {
			return o
		}
	}
	seen := observe.Examine(ctx, f, in.Spec)
	return in.weigh(e, seen, in.concernsOf(ctx, f, seen))
}

// interrupted keeps what the result would have said, and what the ending was waiting for.
func (e ending) interrupted(awaited string) error {
	var open []error
	for _, f := range e.plan.Skipped[:min(len(e.plan.Skipped), mostSkipped)] {
		open = append(open, errors.New("skipped: "+f.What))
	}
	if awaited != "" {
		open = append(open, errors.New("last seen: "+awaited))
	}
	return faults.CodeInterrupted.Fault("all steps have run, and need no repeating; only the diagnosis after them was interrupted",
		errors.Join(open...), "see how the cluster is: hactl cluster status")
}

// watch is what an ending remembers of its earlier looks.
type watch struct {
	began time.Time
	// firstSeen keeps a finding that has gone again, because a pod that keeps crashing is starting in between.
	firstSeen map[subject]time.Time
	firstGap  time.Time
	last      string
}

// awaits returns why an ending must look again, or "".
func (w *watch) awaits(o *outcome, now time.Time) string {
	isBelieved := false
	for _, c := range o.failing {
		if w.firstSeen[c.subject()].IsZero() {
			w.firstSeen[c.subject()] = now
		}
		isBelieved = isBelieved || now.Sub(w.firstSeen[c.subject()]) >= doubtLimit
	}
	if o.gap != "" && w.firstGap.IsZero() {
		w.firstGap = now
	}
	switch waited := now.Sub(w.began); {
	case waited >= startLimit+doubtLimit:
	case len(o.failing) > 0 && !isBelieved:
		return o.failing[0].What
	case o.gap != "" && now.Sub(w.firstGap) < doubtLimit:
		return o.gap
	case len(o.starting) > 0 && waited < startLimit:
		return "still starting: " + textfile.Foreign(report.Names(o.starting, mostNamed))
	}
	return ""
}

// nameStanding is the ending of a run without steps, which may repeat one that has failed or was killed in its ending.
// It asks nothing, and changes no exit code.
func (r *Result) nameStanding() {
	if r.Code() != 0 || r.state == nil || r.state.Cluster == nil {
		return
	}
	s := r.state.Cluster.Status
	if r.seen != nil {
		s = r.seen.Status
	}
	if s == nil || s.Report == nil {
		return
	}
	unready := plan.Unready(s)
	namesUnready := len(unready) > 0 && slices.Contains(r.Notes, unready[0])
	var named []string
	for _, c := range symptomsOf(s) {
		isItsUnready := func(n health.Node) bool { return n.Name == c.Node && !n.Ready }
		isNamed := namesUnready && c.is(faults.MachineDown) && slices.ContainsFunc(s.Nodes.Items, isItsUnready)
		if !isNamed && !isNoRunsFault(c) {
			named = append(named, c.What)
		}
	}
	r.isTroubled = len(named) > 0
	r.Notes = slices.Concat(r.Notes, notesOf(named), noteOfStarting(s))
}

func notesOf(findings []string) (notes []string) {
	for _, what := range findings[:min(len(findings), report.Most)] {
		notes = append(notes, what+seeStatus)
	}
	if more := len(findings) - report.Most; more > 0 {
		notes = append(notes, fmt.Sprintf("status has %d more findings that do not fail this run%s", more, seeStatus))
	}
	return notes
}

func noteOfStarting(s *health.Status) []string {
	if len(s.Starting) == 0 {
		return nil
	}
	return []string{"still starting: " + textfile.Foreign(report.Names(s.Starting, report.Most)) + seeStatus}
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
			o.failing = append(o.failing, c)
		default:
			o.Findings = append(o.Findings, c.Finding)
			o.failing = append(o.failing, c)
		}
	}
	if seen.IsChanging() { // which hides damage, and makes findings advice
		o.gap = "another command is at work on a control plane"
	}
	o.notes = notesOf(named)
	if seen.Status != nil && seen.Obstacle == nil {
		o.addStatus(e, seen.Status)
	}
	return o
}

func (o *outcome) addStatus(e ending, s *health.Status) {
	o.status = s
	o.isRecovered = e.recovers
	o.Advice = slices.DeleteFunc(s.Advice.Texts(), func(advice string) bool { return slices.Contains(e.plan.Notes, advice) })
	o.starting = s.Starting
	o.notes = append(o.notes, noteOfStarting(s)...)
	if s.Incomplete {
		o.notes = append(o.notes, "some checks of the last diagnosis have run out of time, so it may have missed something"+seeStatus)
	}
	if s.Incomplete && !e.before.wasIncomplete {
		o.gap = cmp.Or(o.gap, "the status is incomplete")
	}
}

// repeats reports whether the result fails with a concern already.
func (e ending) repeats(c concern) bool {
	if c.damage != nil {
		return slices.ContainsFunc(e.reported, c.damage.Same)
	}
	return c.Code != "" && slices.ContainsFunc(e.plan.Skipped, func(f faults.Finding) bool {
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
	awaitsNetwork := in.awaitsPodNetwork(e.before, seen.Status) || e.plan.LacksPodNetwork && !e.appliesFile
	isAllTainted := func(p check.Problem) bool { return p.Code == check.CodeAllTainted }
	takesNoPods := e.plan.Check != nil && slices.ContainsFunc(e.plan.Check.Problems, isAllTainted)
	isRotating := seen.Status != nil && seen.Status.Rotation != nil
	return func(c concern) bool {
		lacksNode := takesNoPods && c.isOfPods(check.DNSPods) && len(c.Affected) == 0
		isRotation := isRotating && c.damage != nil && c.damage.Kind == nodeinfo.KindCommand && c.Thing == state.CARotation.Rule().Title
		needsNetwork := c.isOfPods(check.DNSPods, check.SystemPods)
		onlyLacksPods := c.is(faults.MachineDown) && seen.Status != nil && seen.Status.OnlyLacksPods(c.Node)
		lacksNetwork := awaitsNetwork && (needsNetwork || onlyLacksPods)
		isAllAside := len(c.Affected) > 0 && !slices.ContainsFunc(c.Affected, func(node string) bool { return !aside[node] })
		followsHost := aside[c.Node] || isAllAside || c.is(faults.AddressDead) && in.mayServeEndpoint(aside, seen.Status)
		isOfCommand := isRotation || e.announces != nil && e.announces(c)
		isForApply := !e.appliesFile && c.is(faults.ProtectionOff)
		isExpected := lacksNetwork || lacksNode || isOfCommand
		return followsHost || isForApply || isExpected
	}
}

// mayServeEndpoint reports whether one of the hosts is a control plane or a load balancer.
func (in Input) mayServeEndpoint(hosts map[string]bool, s *health.Status) bool {
	isListed := func(h spec.Host) bool {
		return hosts[h.Name] && (h.Role == spec.ControlPlane || h.Role == spec.LoadBalancer)
	}
	isNode := func(n health.Node) bool { return hosts[n.Name] && n.ControlPlane() }
	return slices.ContainsFunc(in.Spec.Hosts, isListed) || s != nil && slices.ContainsFunc(s.Nodes.Items, isNode)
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
