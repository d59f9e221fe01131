package preflight

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// run runs the checks that list returns, then pulls the images if nothing is
// wrong. It returns nil, a *Report or what ended ctx.
func (t *Task) run(ctx context.Context, list func(*inspection) []faults.Check) error {
	resumed, err := t.AlreadyInitialised(ctx)
	if err != nil {
		return err
	}
	checks := slices.Concat(list(t.inspect(ctx, resumed)), t.Early, t.Extra)
	ignore, err := newIgnore(t.Ignore)
	if err != nil {
		return err
	}
	ignore.warnUnknown(ctx, checks)

	report := &Report{}
	if err := report.collect(ctx, checks, ignore); err != nil {
		return err
	}
	// Pulling changes the machine, so it waits until nothing else is wrong.
	if len(report.Failures) == 0 {
		if err := report.collect(ctx, []faults.Check{{Name: imagePull, Run: t.pullImages}}, ignore); err != nil {
			return err
		}
	}
	if len(report.Failures) == 0 {
		return nil
	}
	return report
}

// collect runs the checks at the same time, warns, and adds what is wrong in
// the order of the checks.
func (r *Report) collect(ctx context.Context, checks []faults.Check, ignore ignore) error {
	findings := make([]error, len(checks))
	var running sync.WaitGroup
	for i, c := range checks {
		running.Go(func() { findings[i] = c.Run(ctx) })
	}
	running.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for i, c := range checks {
		for _, finding := range faults.Findings(findings[i]) {
			f := failure(c.Name, finding)
			switch {
			case f.isWarning():
				workflow.Warn(ctx, f.Error())
			case ignore.has(c.Name):
				r.Ignored = append(r.Ignored, f)
				workflow.Warn(ctx, "ignored: "+f.Error())
			default:
				r.Failures = append(r.Failures, f)
			}
		}
	}
	r.dropConsequences()
	return nil
}

// dropConsequences leaves out what only a missing right caused, once the
// report says that the user is not root.
func (r *Report) dropConsequences() {
	isUser := func(f Failure) bool { return f.Check == isPrivilegedUser }
	if !slices.ContainsFunc(r.Failures, isUser) {
		return
	}
	r.Failures = slices.DeleteFunc(r.Failures, func(f Failure) bool {
		return !isUser(f) && errors.Is(&f, fs.ErrPermission)
	})
}

// fault makes a failure: what is wrong, why, and how to fix it.
var fault = faults.CodePreflight.Fault
