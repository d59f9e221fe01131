package etcd

import (
	"cmp"
	"context"
	"errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// tryService runs the timer's service through systemd, and returns what it has done.
func tryService(ctx context.Context, a *app.App, notify func(workflow.Event)) (*SnapshotScheduleResult, error) {
	began := a.Now()
	failed := a.RunOnServices(ctx, units.TrialPhase(autosnapshot.Service), notify)
	o, err := autosnapshot.ReadOutcome(ctx, a.Host)
	if err != nil || o.Ended.Before(began) {
		if failed == nil {
			failed = faults.CodeFailed.Fault("the timer is enabled, but "+autosnapshot.Service+" has not run", err,
				"look for a drop-in that prevents it: systemctl status "+autosnapshot.Service)
		}
		return nil, failed
	}
	for _, w := range o.Warnings {
		notify(a.Warning(w))
	}
	if f := o.Failure; f != nil {
		fault := o.Code.Fault("the timer is enabled, but its service fails: "+f.What, nil, f.Fix.Texts()...)
		if f.Why != "" {
			fault.Why = errors.New(f.Why)
		}
		return nil, fault
	}
	if failed != nil && o.Problem == "" {
		return nil, failed
	}
	return &SnapshotScheduleResult{Enabled: true, Saved: o.Saved, Verified: o.Verified, Problem: o.Problem}, nil
}

// SnapshotScheduleRun is one run of the timer: it saves a snapshot if no control plane
// has done so in this period.
func SnapshotScheduleRun(ctx context.Context, a *app.App, in SnapshotScheduleInput, notify func(workflow.Event)) (*SnapshotScheduleResult, error) {
	var o autosnapshot.Outcome
	r, err := saveIfDue(ctx, a, in, func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			o.Warnings = append(o.Warnings, e.Reason)
		}
		notify(e)
	})
	if !autosnapshot.Made(ctx, a.Host) {
		return r, err
	}
	o.Ended = a.Now()
	if err == nil {
		o.Saved, o.Verified, o.Problem = r.Saved, r.Verified, r.Problem
	} else {
		x := app.Explain(err)
		o.Failure, o.Code = &faults.Finding{What: x.What, Why: x.Why, Fix: x.Fix}, x.Code
	}
	unrecorded := a.RunOnServices(ctx, o.Phase(), app.OnlyWarnings(notify))
	return r, cmp.Or(err, unrecorded, writeMetrics(context.WithoutCancel(ctx), a, in, o, notify))
}

func writeMetrics(ctx context.Context, a *app.App, in SnapshotScheduleInput, o autosnapshot.Outcome, notify func(workflow.Event)) error {
	if in.Metrics == "" {
		return nil
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return err
	}
	// The outcome has the failure of a directory that cannot be read.
	latest, _ := snapshot.Latest(ctx, m.Host, in.Directory, names[0], m.Now().Add(autosnapshot.Skew))
	state := autosnapshot.State{Outcome: o, Every: in.Every, Latest: latest.Time}
	return a.RunOnServices(ctx, state.Phase(in.Metrics), app.OnlyWarnings(notify))
}
