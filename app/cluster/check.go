package cluster

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/proof"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/textfile"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
)

// CheckOptions select what Check checks.
type CheckOptions = proof.Options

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
		return nil, phases.CodeFailed.Fault("no control plane reaches the API", fault, "see what is wrong: hactl cluster status")
	}
	var r *check.Result
	f.BeginStage("check", 1)
	err = f.Track(lead.Name, "check", func() (err error) {
		r, err = proof.Run(ctx, f, lead, o)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, h := range in.Spec.Present(spec.ControlPlane, spec.Worker) {
		if silence := f.Silent[h.Name]; silence != nil && slices.Contains(r.Nodes, h.Name) {
			r.Works, r.Problems = false, append(r.Problems, check.Problem{
				Kind: check.PodToPod, State: check.Prevented, Nodes: []string{h.Name},
				Finding: phases.Finding{
					What: "could not send traffic from " + h.Name + ", which does not answer", Why: textfile.Foreign(silence.Error()),
					Fix: nodeinfo.Words("see why it does not answer: hactl cluster status"),
				},
			})
		}
		if len(o.Nodes) == 0 && !view.Knows(status, h.Name) {
			r.Works, r.Problems = false, append(r.Problems, check.Problem{
				Kind: check.PodStart, State: check.Broken, Nodes: []string{h.Name},
				Finding: phases.Finding{What: h.Name + " is in the file, but is not a node", Fix: nodeinfo.Words("hactl cluster apply")},
			})
		}
	}
	r.Changes = append(r.Changes, proof.Remember(ctx, f, r)...)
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
