package observe

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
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
	var suspects []suspect
	for _, object := range existing {
		old, _ := object.Ref().In(before)
		next, _ := object.Ref().In(after)
		fields := manifest.Overrides([]manifest.Live{old}, after, plan.FieldManager)
		if removed := manifest.Removed(object, old, next, plan.FieldManager); len(removed) > 0 {
			fields = append(fields, manifest.Override{Object: old.Title(), Fields: slices.Compact(removed)})
		}
		if len(fields) > 0 {
			suspects = append(suspects, suspect{object: object.AsStored(), live: old, fields: fields})
		}
	}
	for _, s := range o.withOtherValues(ctx, via, suspects) {
		c.Fields = append(c.Fields, s.fields...)
	}
	return c, cmp.Or(readErr, dryRunErr)
}

// suspect is an object with fields that an apply would take from others, or bring back.
type suspect struct {
	object manifest.Object
	live   manifest.Live
	fields []manifest.Override
}

// withOtherValues leaves out the suspects that an apply is known to leave as they are. A field also changes its manager
// for a value that is only spelled differently, such as an empty list, which is stored as none. The values of Secrets
// have one spelling, and stay on the host.
func (o *observer) withOtherValues(ctx context.Context, via *fleet.Host, suspects []suspect) []suspect {
	var objects []manifest.Object
	for _, s := range suspects {
		if !s.object.IsSecret() {
			objects = append(objects, s.object)
		}
	}
	if len(objects) == 0 {
		return suspects
	}
	sums := func(args ...string) manifest.Sums {
		out, _ := o.query(ctx, via, objects, append(args, "--output", "json")...) // without a sum, it stays a suspect
		return manifest.ReadSums(out)
	}
	before := sums("get", "--ignore-not-found")
	after := sums(forcedDryRun(plan.FieldManager)...)
	return slices.DeleteFunc(suspects, func(s suspect) bool { return before.Agree(after, s.live) })
}
