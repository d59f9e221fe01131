package cluster

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
)

// CheckOptions select what Check checks.
type CheckOptions = podcheck.Options

// Check proves that the cluster works, with traffic from each host of the file. It takes no lock.
// If it passes, the hosts record their state.
func Check(ctx context.Context, in Input, o CheckOptions) (*check.Result, error) {
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	planes := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Role != spec.ControlPlane })
	status, lead, err := observe.Status(ctx, planes)
	if err != nil {
		fault := failure.AsFault(err)
		return nil, faults.CodeFailed.Fault("no control plane reaches the API", fault, "see what is wrong: hactl cluster status")
	}
	var r *check.Result
	f.BeginStage("check", 1)
	err = f.Track(lead.Name, "check", func() (err error) {
		r, err = podcheck.Run(ctx, f, lead, o)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, h := range in.Spec.Present(spec.ControlPlane, spec.Worker) {
		if silence := f.Silent[h.Name]; silence != nil && slices.Contains(r.Nodes, h.Name) {
			r.Works, r.Problems = false, append(r.Problems, check.Problem{
				Kind: check.PodToPod, State: check.Prevented, Nodes: []string{h.Name},
				Finding: faults.Finding{
					What: "could not send traffic from " + h.Name + ", which does not answer", Why: textfile.Foreign(silence.Error()),
					Fix: faults.Words("see why it does not answer: hactl cluster status"),
				},
			})
		}
		if len(o.Nodes) == 0 && !view.Knows(status, h.Name) {
			r.Works, r.Problems = false, append(r.Problems, check.Problem{
				Kind: check.PodStart, State: check.Broken, Nodes: []string{h.Name},
				Finding: faults.Finding{What: h.Name + " is in the file, but is not a node", Fix: faults.Words("hactl cluster apply")},
			})
		}
	}
	r.Changes = append(r.Changes, podcheck.Remember(ctx, f, r)...)
	clearSuspects(ctx, in.Spec, lead, status, r)
	return r, nil
}

// clearSuspects takes the annotation of a failed run from the workers that have passed. Otherwise that run would be
// blamed for their next failure.
func clearSuspects(ctx context.Context, s *spec.Spec, lead *fleet.Host, status *health.Status, r *check.Result) {
	var passed []string
	for _, n := range status.Nodes.Items {
		if n.Suspect && n.Ready && r.Proves(n.Name) {
			passed = append(passed, n.Name)
		}
	}
	if len(passed) == 0 {
		return
	}
	args := slices.Concat([]string{"annotate", "--overwrite", "nodes"}, passed, []string{state.SuspectAnnotation + "-"})
	_, _ = lead.Query(ctx, fleet.Call{Argv: plan.Kubectl(s, lead.Host, args...)}) // the next run tries again
}
