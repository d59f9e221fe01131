package repair

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	appcheck "github.com/hactl/hactl/app/check"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
)

// checkLimit is how long the test pod of this node may take to start, and then a path to work.
const checkLimit = 30 * time.Second

// Changed is the result of Changes.
type Changed struct{ machinestate.Report }

// Text writes all changes.
func (r *Changed) Text(w io.Writer) error {
	p := report.To(w)
	for _, line := range r.Files {
		p.Line("%s", line)
	}
	for _, c := range r.Changes {
		p.Line("%s", c)
	}
	for _, line := range r.Earlier {
		p.Line("before that check: %s", line)
	}
	switch since := r.Since.UTC().Format(time.RFC3339); {
	case r.Since.IsZero():
		p.Line("This machine has no record that you can read. To make one, run as root: hactl node remember")
	case r.Differs():
		p.Line("That has changed since the check passed at %s. A change need not be a fault.", since)
	default:
		p.Line("Nothing that hactl records has changed since the check passed at %s.", since)
	}
	return p.Err
}

// Changes returns what has changed on this machine since the check passed, with its present state. It changes nothing.
func Changes(ctx context.Context, a *app.App) (*Changed, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	return &Changed{*newSession(ctx, a, m, Input{}).task.Differences(ctx)}, context.Cause(ctx)
}

// ChangedFiles is the cheap part of Changes: the lines of the components' files. It has none while a command is
// changing them.
func ChangedFiles(ctx context.Context, a *app.App) []string {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	if m.LockHolder(ctx) != "" {
		return nil
	}
	return newSession(ctx, a, m, Input{}).task.Changes(ctx)
}

// Check is hactl check. It records this machine if it passes, and says what has changed here.
func Check(ctx context.Context, a *app.App, in appcheck.Input, notify func(workflow.Event)) (*check.Result, error) {
	r, err := appcheck.Check(ctx, a, in, notify)
	if in.Kubeconfig != "" || ctx.Err() != nil { // it may be another cluster
		return r, err
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := newSession(ctx, a, m, Input{})
	s.notify = notify
	var text string
	switch {
	case err != nil && app.Explain(err).Code == faults.CodeUsage:
	case err != nil:
		s.warnOfChanges(ctx)
	case r.Proves(""):
		text = machinestate.Accepted(RememberIfProven(ctx, a, r))
	default:
		text = s.task.Differences(ctx).Summary(r.Symptom())
	}
	if text != "" {
		r.Changes = append(r.Changes, s.task.Name+": "+text)
	}
	return r, err
}

// warnOfChanges is for a failure on this machine.
func (s *session) warnOfChanges(ctx context.Context) {
	if r := s.task.Differences(ctx); len(r.Changes) > 0 {
		for line := range strings.SplitSeq(r.Summary(machinestate.Symptom{}), "\n") {
			s.notify(s.m.Warning(line))
		}
	}
}

// checkOwnNode returns the result of a check of this node alone.
func checkOwnNode(ctx context.Context, a *app.App, notify func(workflow.Event)) (*check.Result, error) {
	return appcheck.Check(ctx, a, appcheck.Input{OwnNode: true, Limit: checkLimit}, notify)
}

// check is repair.Task.Check. A check that has not tried everything proves nothing.
func (s *session) check(ctx context.Context) error {
	workflow.Report(ctx, "checking that pods work on this node")
	r, err := checkOwnNode(ctx, s.app, func(workflow.Event) {})
	if err != nil {
		return err
	}
	if r = r.Blaming(s.task.Name); r.Proves(s.task.Name) {
		return nil
	}
	if err := r.Err("the check still fails"); err != nil {
		return err
	}
	return faults.CodeFailed.Fault("the check could not try this node", nil, "see why: hactl check")
}
