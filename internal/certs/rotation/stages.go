package rotation

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// controlPlanes returns the control planes, sorted by name.
func (s Store) controlPlanes(ctx context.Context) (nodes []corev1.Node, err error) {
	err = kube.Retry(ctx, s.API, s.Limit, "the control planes", func(ctx context.Context) (err error) {
		nodes, err = roster.Nodes(ctx, s.API)
		return err
	})
	slices.SortFunc(nodes, func(a, b corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	return nodes, err
}

// Acknowledge records that a control plane has completed the stage of r.
func (s Store) Acknowledge(ctx context.Context, r *Record, node string) error {
	nodes, err := s.controlPlanes(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(nodes, func(n corev1.Node) bool { return n.Name == node })
	if i < 0 {
		return faults.CodeUnsafe.Fault(node+" is not a control plane of the cluster", nil, "see which nodes are: hactl status")
	}
	return s.Update(ctx, r, func(r *Record) {
		if r.Done == nil {
			r.Done = map[string]types.UID{}
		}
		r.Done[node] = nodes[i].UID
	})
}

// Pending returns the control planes that have not acknowledged the stage of r. One that was
// removed does not count, and one that was replaced counts again.
func (s Store) Pending(ctx context.Context, r *Record) ([]string, error) {
	nodes, err := s.controlPlanes(ctx)
	var names []string
	for _, n := range nodes {
		if uid, done := r.Done[n.Name]; !done || uid != n.UID {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// Advance enters the next stage, and applies the changes in the same write. After the last
// stage, it ends the rotation and empties r.Stage. It refuses while a control plane is pending.
func (s Store) Advance(ctx context.Context, r *Record, changes ...func(*Record)) error {
	pending, err := s.Pending(ctx, r)
	if err != nil {
		return err
	}
	if len(pending) > 0 {
		return faults.CodeUnsafe.Fault(fmt.Sprintf("stage %q is not complete on %s", r.Stage, strings.Join(pending, ", ")), nil,
			"run there: "+commandLine(r.Command))
	}
	next := slices.Index(r.Stages, r.Stage) + 1
	if next == len(r.Stages) {
		return s.end(ctx, r)
	}
	return s.Update(ctx, r, func(r *Record) {
		r.enter(r.Stages[next])
		for _, change := range changes {
			change(r)
		}
	})
}

// Redirect gives the rotation other stages, as a rollback does, enters the first, and applies change.
func (s Store) Redirect(ctx context.Context, r *Record, stages []string, change func(*Record)) error {
	id := rand.Text()
	return s.Update(ctx, r, func(r *Record) {
		r.ID, r.Stages = id, stages
		r.enter(stages[0])
		change(r)
	})
}

func (r *Record) enter(stage string) { r.Stage, r.Done, r.Others, r.Paused = stage, nil, nil, false }

// end empties the ConfigMap, because a deletion could hit the record of a later rotation.
func (s Store) end(ctx context.Context, r *Record) error {
	err := s.swap(ctx, func(stored *Record) (*Record, error) {
		if stored != nil && !r.sameStage(stored) {
			return nil, moved()
		}
		return nil, nil
	})
	if err == nil {
		r.enter("")
	}
	return err
}

// Refuse returns a fault if a rotation is under way. What names the action: "an upgrade".
func (s Store) Refuse(ctx context.Context, what string) error {
	r, err := s.Read(ctx)
	if err != nil || r == nil {
		return err
	}
	return r.Refusal(what)
}

// Refusal returns the fault for an action that has to wait for r.
func (r *Record) Refusal(what string) error {
	return faults.CodeUnsafe.Fault(what+" must wait until the "+r.Kind.title()+" is finished",
		fmt.Errorf("it is in stage %q", r.Stage),
		"see which nodes are next, on a control plane: hactl status", "continue it there: "+commandLine(r.Command))
}
