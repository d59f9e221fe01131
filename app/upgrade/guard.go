package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// refuseByHand refuses to undo manual changes: whatever the run would rewrite, and no
// configuration that this node may have explains. It returns the changes that the run can keep.
func (x *session) refuseByHand(ctx context.Context, to target, latest *rollout.Rollout) (kept []drift.Item, _ error) {
	edits, err := x.changedByHand(ctx, to, latest)
	if err != nil {
		return nil, err
	}
	var lost []drift.Item
	var names []string
	for _, it := range edits {
		if isAddonEdit(it) {
			kept = append(kept, it)
		} else {
			lost, names = append(lost, it), append(names, it.Name)
		}
	}
	if len(lost) > 0 {
		what := "this would undo what was changed by hand: " + strings.Join(names, ", ")
		return nil, faults.CodeUnsafe.Fault(what, nil, settling(lost)...)
	}
	return kept, nil
}

// changedByHand returns what the run would rewrite without a known reason. The Node object has no say in that.
func (x *session) changedByHand(ctx context.Context, to target, latest *rollout.Rollout) ([]drift.Item, error) {
	found, err := compare(ctx, x.app, x.kubeconfig, to, silent())
	if err != nil {
		return nil, err
	}
	lost := slices.DeleteFunc(found.Differences, func(it drift.Item) bool {
		// Only the first node rewrites objects, and cluster-info follows from admin.conf.
		return !strings.HasPrefix(it.Name, "/") && (to.change == nil || it.Name == token.InfoObject)
	})
	known, err := x.knownConfigs(ctx, to, latest)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(known) && len(lost) > 0; i++ {
		c := *known[i]
		c.Version = to.cluster.Version       // with another one, the addons would not be compared
		atrest.FollowNode(ctx, x.m.Host, &c) // hactl encryption changes its flag without a rollout
		r, err := compare(ctx, x.app, x.kubeconfig, (&reconfiguration{from: &c, to: &c}).target(), silent())
		if err != nil {
			return nil, err
		}
		lost = slices.DeleteFunc(lost, r.explains)
	}
	return lost, nil
}

// settling returns the commands that settle differences. It offers no adoption of damage.
func settling(items []drift.Item) (fixes []string) {
	var damaged []string
	for _, it := range items {
		if !it.Adoptable() {
			damaged = append(damaged, it.Name)
		}
	}
	if len(damaged) < len(items) {
		fixes = []string{"to keep it: hactl diff --adopt", "to take it back: hactl diff --drop"}
	}
	if len(damaged) > 0 {
		fixes = append(fixes, "to repair what is missing, stopped or not usable: hactl diff --drop "+strings.Join(damaged, " "))
	}
	return fixes
}

// explains reports whether an item was compared and does not differ.
func (r *DiffResult) explains(it drift.Item) bool {
	differs := slices.ContainsFunc(r.Differences, func(other drift.Item) bool { return other.Name == it.Name })
	return !differs && !slices.Contains(r.failed, it.Phase)
}

// knownConfigs returns the configurations from which this node's files may have been written.
func (x *session) knownConfigs(ctx context.Context, to target, latest *rollout.Rollout) ([]*config.Cluster, error) {
	applied, appliedErr := rollout.ReadApplied(ctx, x.m.Host)
	known, begunErr := rollout.Begun(ctx, x.m.Host)
	previous, err := latest.Previous()
	if err := errors.Join(appliedErr, begunErr, err); err != nil {
		return nil, err
	}
	if to.change != nil {
		known = append(known, to.change.from)
	}
	if applied.Config != nil {
		known = append(known, applied.Config)
	}
	// After an interrupted change, the objects can be older than this node's files.
	if applied.ID == "" || len(latest.Begun) > 0 {
		known = append(known, previous...)
	}
	return known, nil
}
