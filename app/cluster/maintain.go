package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
)

// Renew renews "all" certificates, or the CA with that name.
func Renew(ctx context.Context, in Input, name string) (*Result, error) {
	isRecovering := false
	return in.change(ctx, operation{
		depth:    observe.Urgent,
		minority: name == "all",
		plan: func(s *view.State) (*step.Plan, error) {
			isRecovering = name == "all" && plan.MembersOf(in.Spec, s).AwaitsRecovery()
			return plan.Renew(in.Spec, s, in.Options, name)
		},
		verify: func(ctx context.Context, f *fleet.Fleet, r *Result) error {
			if isRecovering { // what the recovery has stopped is no damage, and only its end brings the API back
				r.intact = &diagnosis.Diagnosis{Spec: in.Spec}
				return nil
			}
			return noteUnready(ctx, f, r)
		},
		diagnose: true,
	})
}

// Recover brings back a cluster whose etcd has lost its quorum, or all of its data, or has split. With
// AllowDataLoss, the snapshot also replaces data that the hosts have; without one, their data is kept even if a stored
// snapshot is newer.
func Recover(ctx context.Context, in Input, from Snapshot) (*Result, error) {
	if in.Rollback && from.File != "" {
		return nil, phases.CodeUsage.Fault("--rollback restores no snapshot", nil, "leave out --snapshot, or --rollback")
	}
	in.Access.Hurries = true
	in.Access.Recovers = true
	in.AllowOlderData = in.AllowDataLoss
	if from.File != "" && in.AllowDataLoss {
		from = plan.ReplacingData(from)
	}
	named := &restorable{in: in, Snapshot: from}
	op := operation{
		depth:    observe.EtcdLogs,
		minority: true,
		plan:     func(s *view.State) (*step.Plan, error) { return plan.Recover(in.Spec, s, in.Options, named.Snapshot) },
		verify:   in.noteLeftOut,
		records:  true,
	}
	if isPath(from.File) {
		if err := named.readLocal(); err != nil {
			return nil, err
		}
	} else if from.File != "" {
		op.observed = named.read
		op.finished = named.close
	}
	if from.File != "" {
		// The file is recorded only afterwards, so that a refused snapshot changes no host.
		op.records, op.verify = false, func(ctx context.Context, f *fleet.Fleet, r *Result) error {
			in.recordFile(ctx, f)
			return in.noteLeftOut(ctx, f, r)
		}
	}
	return in.change(ctx, in.namingUndoneSettings(op))
}

// noteLeftOut is noteUnready after a recovery. It also names the nodes that the file does not list, if they must be reconnected.
func (in Input) noteLeftOut(ctx context.Context, f *fleet.Fleet, r *Result) error {
	status, err := awaitStatus(ctx, f, r)
	fix := step.FixesOf(&r.Plan).Unlisted
	if err != nil || fix == "" {
		return err
	}
	var unlisted []string
	if r.Target != nil { // the snapshot may lack them
		unlisted = slices.Clone(r.Target.Unlisted)
	}
	for _, n := range status.Nodes.Items {
		isListed := slices.ContainsFunc(in.Spec.Hosts, func(h spec.Host) bool { return h.Name == n.Name })
		if !isListed && !slices.Contains(unlisted, n.Name) {
			unlisted = append(unlisted, n.Name)
		}
	}
	if len(unlisted) > 0 {
		r.Notes = append(r.Notes, "not in the file, and so not reconnected: "+phases.Foreign(report.Names(unlisted, report.Most))+"; "+fix)
	}
	return nil
}

// Reset destroys the cluster. The software stays on the hosts.
func Reset(ctx context.Context, in Input) (*Result, error) {
	return in.change(ctx, operation{
		minority:    true,
		unreachable: phases.CodeFailed,
		plan:        func(s *view.State) (*step.Plan, error) { return plan.Reset(in.Spec, s, in.Options) },
	})
}

// noteUnready names the nodes that have not come back with the control plane, and a dead endpoint.
func noteUnready(ctx context.Context, f *fleet.Fleet, r *Result) error {
	_, err := awaitStatus(ctx, f, r)
	return err
}

// awaitStatus is noteUnready, and returns the status that it has seen.
func awaitStatus(ctx context.Context, f *fleet.Fleet, r *Result) (*health.Status, error) {
	status, err := awaitEndpoint(ctx, f, r.Observers)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), error(phases.CodeFailed.Fault("all steps have run, but no control plane reaches the API", err,
			"see what is wrong: hactl cluster status", "if control planes are gone for good: hactl cluster recover")))
	}
	r.Notes, r.Skipped = append(r.Notes, plan.Unready(status)...), append(r.Skipped, view.DeadEndpoint(status)...)
	return status, nil
}
