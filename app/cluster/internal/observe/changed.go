package observe

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/manifest"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Copies returns the facts of a host, with the sums and modes of some of its files.
func Copies(ctx context.Context, s *spec.Spec, h *fleet.Host, files []spec.File) (*nodeinfo.Facts, error) {
	args := []string{"node", "facts"}
	for _, f := range files {
		args = append(args, f.To)
	}
	return askFacts(ctx, s, h, args...)
}

// Serving returns the first control plane whose own API server is ready.
func Serving(ctx context.Context, f *fleet.Fleet, s *spec.Spec) (*fleet.Host, error) {
	o := &observer{fleet: f, spec: s}
	for _, h := range f.Hosts {
		if h.Role != spec.ControlPlane || h.Absent {
			continue
		}
		if _, err := o.kubectl(ctx, h, "get", "--raw", "/readyz", "--request-timeout", "15s"); err == nil {
			return h, nil
		}
	}
	return nil, errors.New("no control plane that answers has an API server that is ready")
}

// Changed is what others have made of the objects of a manifest.
type Changed struct {
	Missing []manifest.Object
	// Fields have no manager if they were removed.
	Fields []manifest.Override
}

// ChangedObjects compares objects with the cluster's, in a dry run. With an error, the result is incomplete.
func ChangedObjects(ctx context.Context, s *spec.Spec, via *fleet.Host, objects []manifest.Object) (c Changed, _ error) {
	o := &observer{spec: s}
	before, readErr := o.ask(ctx, via, objects, "get", "--ignore-not-found")
	var existing, stored []manifest.Object
	for _, object := range objects {
		_, exists := object.Ref().In(before)
		if exists && object.Hash != "" {
			existing = append(existing, object)
			stored = append(stored, object.AsStored())
		}
		if !exists && readErr == nil {
			c.Missing = append(c.Missing, object)
		}
	}
	if len(existing) == 0 {
		return c, readErr
	}
	after, dryRunErr := o.ask(ctx, via, stored, forcedDryRun(plan.FieldManager)...)
	c.Fields = manifest.Overrides(before, after, plan.FieldManager)
	for _, object := range existing {
		old, _ := object.Ref().In(before)
		next, _ := object.Ref().In(after)
		if removed := manifest.Removed(object, old, next, plan.FieldManager); len(removed) > 0 {
			c.Fields = append(c.Fields, manifest.Override{Object: old.Title(), Fields: slices.Compact(removed)})
		}
	}
	if readErr != nil {
		return c, readErr
	}
	return c, dryRunErr
}
