package controlplane

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/templates/staticpod"
)

// traits returns the defaults for a component's pod. The kubeadm of the next minor version
// also installs this one, so a manifest keeps the defaults of either until its next minor
// upgrade: they are not manual changes.
func (t *Task) traits(ctx context.Context, component string) release.Traits {
	r := release.Nearest(t.Cluster.Version)
	next, ok := r.Next()
	if !ok {
		return r.Traits
	}
	live, err := staticpod.Read(ctx, t.Files, t.Dir, component)
	if err != nil || config.Minor(roster.Tag(staticpod.Main(live).Image)) != r.Minor() {
		return r.Traits // OnDisk reports a manifest that cannot be read
	}
	return r.Traits.Follow(staticpod.TraitsOf(live), r.Traits^next.Traits)
}
