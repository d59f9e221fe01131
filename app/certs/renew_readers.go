package certs

import (
	"context"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/certs/renewal"
)

// staleReaders returns a warning if the control plane may still use the old certificates.
func staleReaders(ctx context.Context, files host.Files, t *renewal.Task) []string {
	if t.Running.NoRuntime {
		return []string{"the container runtime does not answer, so nothing was restarted: " +
			"if the control plane is running, restart its pods"}
	}
	if err := nodefiles.CheckManifests(ctx, files, staticpods.Components()...); err != nil && t.Running.Serves == nil {
		return []string{"if this node has a control plane, restart its pods yourself: " + err.Error()}
	}
	return nil
}
