package certs

import (
	"context"

	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/renewal"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/staticpods"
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
