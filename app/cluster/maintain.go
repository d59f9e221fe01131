package cluster

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// Renew renews "all" certificates, or the CA with that name.
func Renew(ctx context.Context, in Input, name string) (*Result, error) {
	return in.change(ctx, operation{
		asks:     observe.RenewQuestions(),
		minority: name == "all",
		plan:     func(s *view.State) (*step.Plan, error) { return plan.Renew(in.Spec, s, in.Options, name) },
		purpose:  purpose{mends: isDamageOrEndpoint},
		diagnose: true,
	})
}

// Recover brings back a cluster whose etcd has lost its quorum, or all of its data, or has split. With
// AllowDataLoss, the snapshot also replaces data that the hosts have; without one, their data is kept even if a stored
// snapshot is newer.
func Recover(ctx context.Context, in Input, from Snapshot) (*Result, error) {
	if in.Rollback && from.File != "" {
		return nil, faults.CodeUsage.Fault("--rollback restores no snapshot", nil, "leave out --snapshot, or --rollback")
	}
	in.Access.Hurries = true
	in.Access.Recovers = true
	in.AllowOlderData = in.AllowDataLoss
	if from.File != "" && in.AllowDataLoss {
		from = plan.ReplacingData(from)
	}
	named := &restorable{in: in, Snapshot: from}
	op := operation{
		asks:     observe.RecoverQuestions(),
		minority: true,
		plan:     func(s *view.State) (*step.Plan, error) { return plan.Recover(in.Spec, s, in.Options, named.Snapshot) },
		annotate: in.noteLeftOut,
		purpose:  purpose{mends: isOutage, announces: differsFromFile, recovers: true},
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
			return nil
		}
	}
	return in.change(ctx, in.namingUndoneSettings(op))
}

// noteLeftOut names the nodes that the file does not list, if they must be reconnected.
func (in Input) noteLeftOut(_ context.Context, _ *fleet.Fleet, r *Result, status *health.Status) {
	fix := step.FixesOf(&r.Plan).Unlisted
	if fix == "" {
		return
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
		r.Notes = append(r.Notes, "not in the file, and so not reconnected: "+textfile.Foreign(report.Names(unlisted, report.Most))+"; "+fix)
	}
}

// Reset destroys the cluster. The software stays on the hosts.
func Reset(ctx context.Context, in Input) (*Result, error) {
	return in.change(ctx, operation{
		minority:    true,
		destroys:    true,
		unreachable: faults.CodeFailed,
		plan:        func(s *view.State) (*step.Plan, error) { return plan.Reset(in.Spec, s, in.Options) },
	})
}
