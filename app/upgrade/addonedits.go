package upgrade

import (
	"context"
	"maps"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// isAddonEdit reports whether a difference is one that a change of the configuration can keep. The
// ConfigMaps of the addons are part of that configuration.
func isAddonEdit(it drift.Item) bool {
	return it.Phase == addons.Phase().Name && !it.IsConfigMap()
}

// keepAddonEdits makes a change of the configuration keep what others have changed of CoreDNS and
// kube-proxy, as an upgrade does. Where both set a field, the configuration wins.
func (x *session) keepAddonEdits(ctx context.Context, s *configuring, to target, latest *rollout.Rollout) error {
	known, err := x.knownConfigs(ctx, to, latest)
	if err != nil {
		return err
	}
	s.addons.Bases, err = x.renderConfigs(ctx, to.cluster.Version, known...)
	if err != nil {
		return err
	}
	s.addons.NewSettings = true
	edits, err := addons.Edits(ctx, &s.addons)
	for _, object := range slices.Sorted(maps.Keys(edits)) {
		for _, e := range edits[object] {
			if e.Conflict {
				x.notify(x.m.Warning("the configuration overrides a manual change of " + object + ": " + textfile.Foreign(e.Field)))
			}
		}
	}
	return err
}
