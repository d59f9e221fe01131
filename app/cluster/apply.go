package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
)

// Plan returns what Apply would do. It takes no lock, and leaves only a copy of hactl on the hosts' disks.
// If the only objection is an outage that is not allowed, it returns the steps together with that error.
func Plan(ctx context.Context, in Input) (*Result, error) {
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if fault := in.unreachable(f, faults.CodeUnsafe); fault != nil {
		return nil, fault
	}
	r, err := in.decide(ctx, f, in.apply())
	if err != nil && !in.AllowOutage && failure.AsFault(err).Code() == faults.CodeUnsafe {
		allowing := in
		allowing.AllowOutage = true
		if steps, other := allowing.decide(ctx, f, allowing.apply()); other == nil {
			return steps, err
		}
	}
	return in.withDamage(ctx, f, r, err)
}

// Apply makes the hosts what the file describes.
func Apply(ctx context.Context, in Input) (*Result, error) {
	in.HoldTakeovers = !in.AllowTakeover && in.ConfirmTakeover == nil
	return in.change(ctx, in.apply())
}

func (in Input) apply() operation {
	in.Named = in.Limit
	return operation{
		asks:   observe.ApplyQuestions(),
		plan:   func(s *view.State) (*step.Plan, error) { return plan.Apply(in.Spec, s, in.Options) },
		verify: in.converged,
		annotate: func(_ context.Context, _ *fleet.Fleet, r *Result, s *health.Status) {
			r.Cluster = summarize(in.Spec, s)
		},
		purpose:  purpose{mends: isDamageOrEndpoint, appliesFile: true},
		diagnose: true,
		balances: true,
		records:  true,
	}
}

// converged plans again: commands that succeed do not prove that the cluster matches the file.
func (in Input) converged(ctx context.Context, f *fleet.Fleet, r *Result) error {
	rest, err := in.planAgain(ctx, f, r.Observers)
	if err != nil {
		return err
	}
	r.seenAfter = rest.seen
	r.Left = rest.Left
	r.Settled = rest.Settled
	// A plan looks only once, and API servers that new nodes keep busy can be unready for a moment.
	isForEnding := func(f faults.Finding) bool { return f.Code == faults.EndpointDown }
	r.Skipped = append(slices.DeleteFunc(slices.Clone(rest.Skipped), isForEnding), r.Broken...)
	r.Notes = append(rest.Notes, r.Caveats...)
	rest.Stages = slices.DeleteFunc(rest.Stages, step.Stage.Checks) // the result says why nodes are still unchecked
	var left []error
	for _, s := range rest.Stages {
		if s.IsDefault {
			r.Notes = append(r.Notes, fmt.Sprintf("the stage %q, which the file does not ask for, is unfinished; the next apply tries again", s.Name))
			continue
		}
		if isPostponed(s, &r.Plan) {
			r.Skipped = append(r.Skipped, faults.Finding{
				What: s.Name + " has not run", Why: "it had to wait for this run",
				Fix: faults.Words("run the same command again"),
			})
			continue
		}
		left = append(left, fmt.Errorf("%s on %s: %s", s.Name, s.Tasks[0].Host, s.Tasks[0].Reason))
	}
	if len(left) == 0 {
		return nil
	}
	var fixes []string
	for _, s := range rest.Skipped { // which may be the cause
		left, fixes = append(left, errors.New(s.What)), append(fixes, s.Fix.Texts()...)
	}
	return faults.CodeFailed.Fault("all steps have run, but the cluster still differs from the file", errors.Join(left...),
		append(fixes, "see what is left: hactl cluster plan")...)
}

// planAgain returns the plan after a run, whose questions are also those of the ending. One that may have failed for want
// of the endpoint is made once more, when that has had its time.
func (in Input) planAgain(ctx context.Context, f *fleet.Fleet, planes []string) (*Result, error) {
	in.Lost = nil
	op := in.apply()
	op.asks.ManualChanges = true
	rest, err := in.decide(ctx, f, op)
	hasEndpoint := err == nil && rest.state.Cluster != nil && view.DeadEndpoint(rest.state.Cluster.Status) == nil
	if hasEndpoint || ctx.Err() != nil {
		return rest, err
	}
	awaitEndpoint(ctx, f, planes)
	return in.decide(ctx, f, op)
}

// isPostponed reports whether a stage is that of an addon which an earlier plan has left out, or needs one.
func isPostponed(s step.Stage, earlier *step.Plan) bool {
	return s.Addon != "" && slices.ContainsFunc(append(slices.Clip(s.Needs), s.Addon), func(a step.Addon) bool {
		return slices.Contains(earlier.Postponed, a)
	})
}

// endpointTimeout gives a load balancer the time to notice a change.
const endpointTimeout = time.Minute

// awaitEndpoint waits for a while if the endpoint does not work. The next plan says what is wrong.
func awaitEndpoint(ctx context.Context, f *fleet.Fleet, planes []string) {
	_ = fleet.Retry(ctx, endpointTimeout, func() (bool, error) {
		status, _, err := observe.Status(ctx, f.Select(planes))
		return err == nil && view.DeadEndpoint(status) != nil, nil
	})
}
