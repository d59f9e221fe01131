package execute

import (
	"context"
	"path"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
)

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
