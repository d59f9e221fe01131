package observe

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
)

// recordedAddons reads the releases, and what the cluster still has of all that has left the file.
func (o *observer) recordedAddons(ctx context.Context, via *fleet.Host) error {
	records := Readable(Records(ctx, o.fleet))
	dropped := o.spec.Dropped(spec.InventoryOf(records))
	left := &o.state.Cluster.Leftovers
	left.Settled.Unitemized = dropped.Unitemized
	o.leftObjects(ctx, via, dropped.Objects, left)
	if len(o.spec.Charts)+len(dropped.Releases) == 0 {
		return nil
	}
	err := o.releases(ctx, via, spec.ReleasesOf(records))
	if err != nil && len(o.spec.Charts) == 0 { // no step depends on them, and the next plan asks again
		return context.Cause(ctx)
	}
	left.Settled.Releases = dropped.Releases
	return err
}

// leftObjects settles only the objects of which the cluster's answer is certain.
func (o *observer) leftObjects(ctx context.Context, via *fleet.Host, dropped []spec.InstalledObject, left *view.Leftovers) {
	if len(dropped) == 0 {
		return
	}
	var objects []manifest.Object
	for _, item := range dropped {
		objects = append(objects, item.Object())
	}
	live, err := o.ask(ctx, via, objects, "get", "--ignore-not-found")
	for _, item := range dropped {
		l, exists := item.In(live)
		if exists || err == nil {
			left.Settled.Objects = append(left.Settled.Objects, item)
		}
		isNamed := slices.ContainsFunc(left.Objects, func(other manifest.Live) bool {
			return other.APIVersion == l.APIVersion && other.Title() == l.Title()
		})
		if exists && !isNamed && o.isLeftOver(l) {
			left.Objects = append(left.Objects, l)
		}
	}
}

// isLeftOver is false for an object that is someone else's, that is being deleted, or that the file has in another way:
// in a chart, or under another namespace although its kind has none.
func (o *observer) isLeftOver(l manifest.Live) bool {
	if !l.IsApplied() || l.DeletionTimestamp != nil || o.spec.HasRelease(l.Release()) {
		return false
	}
	isSame := func(listed manifest.Object) bool {
		_, same := listed.Ref().In([]manifest.Live{l})
		return same
	}
	return !slices.ContainsFunc(o.spec.AllManifests(), func(m *spec.Manifest) bool { return slices.ContainsFunc(m.Objects, isSame) })
}
