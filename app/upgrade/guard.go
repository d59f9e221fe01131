package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/drift"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/atrest"
	"github.com/hactl/hactl/phases/token"
)

// refuseByHand refuses to undo manual changes: whatever the run would rewrite, and no
// configuration that this node may have explains. The Node object has no say in that.
func (x *session) refuseByHand(ctx context.Context, to target, latest *rollout.Rollout) error {
	found, err := compare(ctx, x.app, x.kubeconfig, to, silent())
	if err != nil {
		return err
	}
	lost := slices.DeleteFunc(found.Differences, func(it drift.Item) bool {
		// Only the first node rewrites objects, and cluster-info follows from admin.conf.
		return !strings.HasPrefix(it.Name, "/") && (to.change == nil || it.Name == token.InfoObject)
	})
	known, err := x.knownConfigs(ctx, to, latest)
	if err != nil {
		return err
	}
	for i := 0; i < len(known) && len(lost) > 0; i++ {
		c := *known[i]
		c.Version = to.cluster.Version       // with another one, the addons would not be compared
		atrest.FollowNode(ctx, x.m.Host, &c) // hactl encryption changes its flag without a rollout
		r, err := compare(ctx, x.app, x.kubeconfig, (&reconfiguration{from: &c, to: &c}).target(), silent())
		if err != nil {
			return err
		}
		lost = slices.DeleteFunc(lost, r.explains)
	}
	if len(lost) == 0 {
		return nil
	}
	var names []string
	for _, it := range lost {
		names = append(names, it.Name)
	}
	return phases.CodeUnsafe.Fault("this would undo what was changed by hand: "+strings.Join(names, ", "), nil, settling(lost)...)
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
