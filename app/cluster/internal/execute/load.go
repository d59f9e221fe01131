package execute

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
)

// ErrLockLapsed is the cause of a run's end: another operator may have changed the cluster since the plan was made.
var ErrLockLapsed = errors.New("the lock has expired during an upload")

func uploads(s step.Stage) bool {
	return slices.ContainsFunc(s.Tasks, func(t step.Task) bool {
		return slices.ContainsFunc(t.Steps, func(s step.Step) bool { return s.Action == step.Load || s.Action == step.Upload })
	})
}

func (x *executor) load(ctx context.Context, h *fleet.Host, parts []step.Part) error {
	for _, p := range parts {
		if p.Without != nil {
			// Without containerd, or its usual socket, the host gets all layers.
			digests, _ := h.Query(ctx, fleet.Call{Argv: []string{"ctr", "--namespace", "k8s.io", "content", "list", "--quiet"}})
			p = p.Without(strings.Fields(string(digests)))
		}
		content, err := p.Measure()
		if err != nil {
			return err
		}
		cargo := fleet.Cargo{Name: path.Base(p.Path), SHA256: content.SHA256, Size: content.Size, Write: p.Write, Compresses: p.Compresses}
		if err := h.Supply(ctx, cargo, p.Path); err != nil {
			return err
		}
	}
	return nil
}
