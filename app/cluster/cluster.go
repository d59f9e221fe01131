// Package cluster has the use cases of hactl cluster. Those that change something all take the
// same course: connect, lock, observe, plan, ask, execute, diagnose.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/bundle"
	"github.com/hactl/hactl/app/cluster/execute"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/remote/ssh"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/health"
)

// The types that callers need.
type (
	Spec          = spec.Spec
	Event         = fleet.Event
	SSHOptions    = ssh.Options
	RebootOptions = plan.RebootOptions
	Snapshot      = plan.Snapshot
)

// LongTransfer is the code of the event that says how long uploads will take.
const LongTransfer = fleet.LongTransfer

// SendStage is the stage in which hosts get this version of hactl.
const SendStage = fleet.SendStage

// Input is what all use cases need from their caller.
type Input struct {
	Spec   *Spec
	Access fleet.Options
	plan.Options
	// Limit names the only workers to contact; none means all.
	Limit []string
	// Confirm gets a plan that has steps. If it returns an error, nothing is changed.
	Confirm func(context.Context, *Result) error
	// AllowDowngrade accepts the Downgrades of a plan. Without it, ConfirmDowngrade is asked after
	// Confirm; if that is nil too, such a plan is refused.
	AllowDowngrade   bool
	ConfirmDowngrade func(context.Context, *Result) error
	// AllowDataLoss and ConfirmDataLoss are the same for the DataLoss of a plan.
	AllowDataLoss   bool
	ConfirmDataLoss func(context.Context, *Result) error
	// AllowTakeover accepts the Takeovers of a plan. Without it, ConfirmTakeover is asked after Confirm;
	// if that is nil too, Apply skips them.
	AllowTakeover   bool
	ConfirmTakeover func(context.Context, *Result) error
	// AskEndpoint asks the endpoint of a kubeconfig from the operator's machine, and Warn then gets what stands in
	// the way of kubectl. If AskEndpoint is nil, neither is called.
	AskEndpoint func(ctx context.Context, url string, ca []byte) health.APIServer
	Warn        func(text string)

	bundle *bundle.Bundle // see UseBundle
}

// Load reads a cluster's file; see spec.Load.
func Load(source, dir string, data []byte) (*Spec, error) { return spec.Load(source, dir, data) }

// FirstFileFix says how to get a cluster's file.
const FirstFileFix = spec.FirstFileFix

// IsForeign reports whether a file has nothing of a cluster's file, like that of another installer.
func IsForeign(data []byte) bool { return spec.IsForeign(data) }

// OverSSH returns the access to real hosts. Binaries are builds of hactl for hosts that cannot
// run this one.
func OverSSH(o SSHOptions, binaries []string, notify func(Event)) (fleet.Options, error) {
	found, err := fleet.FindBinaries(binaries)
	return fleet.Options{Dialer: ssh.New(o), Binary: found.WithNeighbors(), Notify: notify}, err
}

// Quote returns the command line that a shell splits into exactly these words.
func Quote(words ...string) string { return shell.Quote(words...) }

// connect opens the sessions with the hosts that Limit leaves.
func (in Input) connect(ctx context.Context) (*fleet.Fleet, error) {
	hosts, err := in.limited()
	if err != nil {
		return nil, err
	}
	in.Access.Listed = in.Spec.Lists
	in.Access.Lost = in.Lost
	// Its address may be another machine's by now, or the machine may be in other hands.
	givenUp := func(h spec.Host) bool { return h.Absent && slices.Contains(in.Lost, h.Name) }
	f, err := fleet.Connect(ctx, slices.DeleteFunc(slices.Clone(hosts), givenUp), in.Access)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		if givenUp(h) {
			f.Silent[h.Name] = fmt.Errorf("%w: it is absent and lost, so it was not contacted", remote.ErrSilent)
		}
	}
	return f, nil
}

func (in Input) limited() ([]spec.Host, error) {
	if in.PoweredOff && len(in.Lost) == 0 {
		return nil, faults.CodeUsage.Fault("--powered-off is about the hosts of --lost", nil, "name them: --lost NAME")
	}
	for _, name := range slices.Concat(in.Limit, in.Lost) {
		if !slices.ContainsFunc(in.Spec.Hosts, func(h spec.Host) bool { return h.Name == name }) {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("the file has no host %q", name), nil,
				"check --limit and --lost; a lost host stays in the file until it is removed")
		}
	}
	hosts := slices.DeleteFunc(slices.Clone(in.Spec.Hosts), func(h spec.Host) bool {
		named := slices.Contains(in.Limit, h.Name) || slices.Contains(in.Lost, h.Name)
		return h.Role == spec.Worker && len(in.Limit) > 0 && !named
	})
	return hosts, nil
}

// operation is what distinguishes the use cases that change something.
type operation struct {
	asks observe.Questions
	plan func(*view.State) (*step.Plan, error)
	// connected may end it before the lock is taken; it may be nil.
	connected func(*fleet.Fleet) error
	// observed reads what else the plan needs, and finished removes what that has left on the hosts. Both may be nil.
	observed func(context.Context, *fleet.Fleet, *view.State) error
	finished func()
	// minority lets it run although most control planes are silent.
	minority bool
	// unreachable is its exit code if no host answers; zero means that of a refusal.
	unreachable faults.Code
	// verify checks the outcome of a plan that has run; it may be nil.
	verify func(context.Context, *fleet.Fleet, *Result) error
	// annotate adds notes once the ending has seen the API work; it may be nil.
	annotate func(context.Context, *fleet.Fleet, *Result, *health.Status)
	// purpose says how the ending weighs findings.
	purpose purpose
	// destroys says that no cluster is left for an ending.
	destroys bool
	// records says that the control planes keep the file for an import.
	records bool
	// diagnose makes the questions for its plan a search for damage, which even a run without steps reports.
	diagnose bool
	// balances makes a plan without steps judge the load balancers.
	balances bool
	// earlier is the number of its plans that have run.
	earlier int
	// preface is shown before the plan; it may be nil.
	preface func(*report.Printer)
}

func (in Input) change(ctx context.Context, op operation) (*Result, error) {
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if op.finished != nil {
		defer op.finished()
	}
	if op.connected != nil {
		if err := op.connected(f); err != nil {
			return nil, err
		}
	}
	if fault := in.unreachable(f, cmp.Or(op.unreachable, faults.CodeUnsafe)); fault != nil {
		return nil, fault
	}
	return holding(ctx, in.newLock(f, op), func(ctx context.Context) (*Result, error) { return in.changeLocked(ctx, f, op) })
}

func (in Input) changeLocked(ctx context.Context, f *fleet.Fleet, op operation) (*Result, error) {
	r, err := in.carryOut(ctx, f, op)
	if op.diagnose && (err != nil || !r.Done) {
		r, err = in.withDamage(ctx, f, r, err)
	}
	if err == nil && !r.Done && !op.destroys {
		r.nameStanding()
	}
	if err == nil && r.Code() == 0 {
		podcheck.Remember(ctx, f, r.Check) // what has changed is this run's own work
	}
	if err == nil && !r.Settled.IsEmpty() { // last, so that the run after a failed or killed one names the leftovers again
		in.record(ctx, f, recording{settled: r.Settled})
	}
	return r, err
}

// carryOut plans, asks and executes. If steps have run, it ends with the diagnosis.
func (in Input) carryOut(ctx context.Context, f *fleet.Fleet, op operation) (*Result, error) {
	r, err := in.runPlans(ctx, f, op)
	if err != nil || !r.Done || op.destroys {
		return r, err
	}
	end, err := in.end(ctx, f, ending{purpose: op.purpose, before: r.before, plan: &r.Plan, seen: r.seenAfter})
	if err != nil {
		return nil, err
	}
	r.Ending = end.Ending
	r.Damage = end.damage
	r.Notes = append(r.Notes, end.notes...)
	if end.status != nil && op.annotate != nil {
		op.annotate(ctx, f, r, end.status)
	}
	return r, nil
}

func (in Input) runPlans(ctx context.Context, f *fleet.Fleet, op operation) (*Result, error) {
	r, err := in.decide(ctx, f, op)
	if err != nil {
		return nil, err
	}
	if len(r.Stages) > 0 {
		err = in.confirm(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	if op.records && r.Target != nil { // before the run, so that an import undoes no part of one that stops
		in.record(ctx, f, recording{unproven: len(r.Stages) > 0})
	}
	if len(r.Stages) == 0 {
		return r, nil
	}
	if op.earlier == 0 && !op.destroys {
		r.before = in.recall(ctx, f, r.state, r.seen)
	}
	if err := in.runPlan(ctx, f, &r.Plan); err != nil {
		return nil, err
	}
	if op.records { // the run may have reset hosts
		in.recordFile(ctx, f)
	}
	r.Done = true
	r.addFindingsOfCheck()
	if r.Continues && op.earlier < mostPlans {
		return in.continueAfter(ctx, f, op, r)
	}
	if op.verify != nil && len(r.Moves) == 0 {
		err = op.verify(ctx, f, r)
	}
	return r, err
}

// mostPlans precede the last one: new addresses, another datastore, and a wider pod range.
const mostPlans = 3

// continueAfter plans and runs the rest of an operation, and returns the result of all of it.
func (in Input) continueAfter(ctx context.Context, f *fleet.Fleet, op operation, first *Result) (*Result, error) {
	awaitEndpoint(ctx, f, first.Observers)
	op.earlier++
	op.diagnose = false // the ending does
	r, err := in.runPlans(ctx, f, op)
	if err != nil {
		fault := failure.AsFault(err)
		fault.What = "the first plan has run; for the rest of the file: " + fault.What
		return nil, fault
	}
	r.Done, r.Moves = true, first.Moves
	r.before = first.before
	r.Stages, r.Notes = append(first.Stages, r.Stages...), append(r.Notes, first.Caveats...)
	return r, nil
}

// runPlan executes a plan that the user has accepted.
func (in Input) runPlan(ctx context.Context, f *fleet.Fleet, p *step.Plan) error {
	err := execute.Run(ctx, f, in.Spec, p)
	if refusal, is := errors.AsType[execute.Refusal](err); is {
		return refusal.Unwrap()
	}
	switch fault, ok := errors.AsType[*faults.Fault](err); {
	case !ok:
	case f.Confirm(ctx) != nil: // the way on could undo the work of another run
		if !slices.Contains(fault.Fixes.Texts(), fleet.SeeStatus.String()) {
			fault.With(fleet.SeeStatus)
		}
	case step.FixesOf(p).WayOn != nil:
		if isRefusal(fault) || fault.Code() == faults.CodeUnsafe { // the run has changed something
			fault.Exit = faults.CodeFailed
		}
		fault.Fixes = fault.Fixes.And(step.FixesOf(p).WayOn...)
	case !isRefusal(fault):
		fault.Fixes = fault.Fixes.And(plan.RunAgain)
	}
	return err
}

// isRefusal reports whether the same command would get no further than one of the fault's own fixes takes it.
func isRefusal(f *faults.Fault) bool {
	return len(f.Fixes) > 0 && (f.Code() == faults.CodeUnsafe || f.Code() == faults.CodeUsage)
}

// confirm asks for the plan, and separately for its loss of data, its takeovers and its downgrades.
func (in Input) confirm(ctx context.Context, r *Result) error {
	downgrades := len(r.Downgrades) > 0 && !in.AllowDowngrade
	if downgrades && in.ConfirmDowngrade == nil {
		return faults.CodeUnsafe.Fault("the plan is a downgrade", errors.New(strings.Join(r.Downgrades, "\n")),
			"check that the file and this hactl are up to date", "if this is intentional: --allow-downgrade")
	}
	losesData := len(r.DataLoss) > 0 && !in.AllowDataLoss
	if losesData && in.ConfirmDataLoss == nil {
		return faults.CodeUnsafe.Fault("the plan removes the only copy of a volume", errors.New(strings.Join(r.DataLoss, "\n")),
			"first move the data to another host, and delete its PersistentVolume", "or, if this is intentional: --allow-data-loss")
	}
	err := in.Confirm(ctx, r)
	if err == nil && losesData {
		err = in.ConfirmDataLoss(ctx, r)
	}
	if err == nil && len(r.Takeovers) > 0 && !in.AllowTakeover {
		err = in.ConfirmTakeover(ctx, r)
	}
	if err != nil || !downgrades {
		return err
	}
	return in.ConfirmDowngrade(ctx, r)
}

func (in Input) decide(ctx context.Context, f *fleet.Fleet, op operation) (*Result, error) {
	var state *view.State
	var seen *observe.Examination
	var err error
	if op.diagnose {
		state, seen, err = observe.Search(ctx, f, in.Spec, op.asks)
	} else {
		state, err = observe.State(ctx, f, in.Spec, op.asks)
	}
	if err != nil && (state == nil || ctx.Err() != nil) {
		return nil, unreadError{err}
	}
	if err := observe.Sides(ctx, f, in.Spec, state, op.asks); err != nil {
		return nil, err
	}
	if members := plan.MembersOf(in.Spec, state); err != nil && members.Finding() != nil { // which is the likely cause
		return nil, members.Refusal()
	}
	if err != nil {
		return nil, unreadError{err}
	}
	f.RelyOn(in.reliedOn(state))
	if op.observed != nil {
		if err := op.observed(ctx, f, state); err != nil {
			return nil, err
		}
	}
	p, err := in.planWithCharts(ctx, state, op.withDrains(ctx, f))
	if err == nil && in.bundle != nil {
		err = in.bundle.Supply(p, in.Spec, state)
	}
	if err != nil {
		return nil, err
	}
	if op.balances {
		in.judgeBalancers(ctx, f, state, p)
	}
	return &Result{Plan: *p, preface: op.preface, state: state, seen: seen}, nil
}

// withDrains returns an operation whose plans are judged by what their drains would do. Only a plan
// that drains or removes a node asks for that.
func (op operation) withDrains(ctx context.Context, f *fleet.Fleet) operation {
	describe := op.plan
	op.plan = func(state *view.State) (*step.Plan, error) {
		p, err := describe(state)
		if err != nil || len(p.Questions.Nodes) == 0 || state.Cluster.Drains != nil {
			return p, err
		}
		if err := observe.Drains(ctx, f, state, p.Questions); err != nil {
			return nil, err
		}
		return describe(state)
	}
	return op
}
