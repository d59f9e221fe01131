package upgrade

import (
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Task is the input of the phase.
type Task struct {
	Host host.Host
	// Worker says that this node runs no control plane.
	Worker  bool
	Cluster *config.Cluster
	// Manifests returns those static pods, by component, that differ from what the
	// configuration says.
	Manifests func(ctx context.Context) (map[string][]byte, error)
	// Restarter replaces them; nil in a dry run, which only writes them.
	Restarter *restart.Restarter
	// JudgeEtcd refuses the new version of etcd, and PrepareEtcd readies the running member for
	// it. Both are called only if its manifest changes, and may be nil.
	JudgeEtcd, PrepareEtcd func(context.Context) error
	// JudgeSwitch refuses an API server that would use another etcd. It may be nil.
	JudgeSwitch func(ctx context.Context, now, next *corev1.Pod) error
}

// PodsPhase is phase control-plane of an upgrade. It replaces the static pods of this
// node so that clients do not notice. If a new one does not work, the earlier ones are
// put back.
func PodsPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{
		Name: "control-plane", Title: "replace the static pods of the control plane", Patches: true, Version: true,
		Flags: []string{"allow-outage", "certificate-renewal", "etcd-upgrade"},
		Skip:  (*Task).NoPods,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			manifests, err := t.pending(ctx)
			return workflow.DoneIf(len(manifests) == 0, err)
		},
		Apply: replace,
	}
	for _, c := range staticpods.Components() {
		p.Writes = append(p.Writes, staticpod.Path(config.ManifestsDir, c))
	}
	return p
}

// RecoverPhase makes this node work again after an upgrade that was interrupted.
func RecoverPhase() workflow.Phase[restart.Restarter] {
	return workflow.Phase[restart.Restarter]{
		Name: "recover", Title: "make this node's API server work again",
		Apply: func(ctx context.Context, r *restart.Restarter) error { return r.Recover(ctx) },
	}
}

// NoPods returns why there is nothing to replace, "" if there may be.
func (t *Task) NoPods() string {
	if t.Worker {
		return "this node runs no control plane"
	}
	return ""
}

// TolerancePhase is a hidden phase before all others: it refuses an upgrade that clients
// would notice.
func TolerancePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "tolerance", Title: "check that the cluster can do without this node for a moment", Hidden: true,
		Skip: (*Task).NoPods,
		Apply: func(ctx context.Context, t *Task) error {
			manifests, err := t.pending(ctx)
			if err != nil || len(manifests) == 0 || t.Restarter == nil {
				return err
			}
			return t.Restarter.Check(ctx, slices.Sorted(maps.Keys(manifests))...)
		},
	}
}

// pending returns the manifests to write, and those that an interrupted run has written.
func (t *Task) pending(ctx context.Context) (map[string][]byte, error) {
	manifests, err := t.Manifests(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range staticpods.Components() {
		if manifests[c] != nil || !restart.Interrupted(ctx, t.Host, c) {
			continue
		}
		if manifests[c], err = t.Host.ReadFile(ctx, staticpod.Path(config.ManifestsDir, c)); err != nil {
			return nil, err
		}
	}
	return manifests, nil
}

func replace(ctx context.Context, t *Task) error {
	manifests, err := t.pending(ctx)
	if err != nil {
		return err
	}
	for component, data := range manifests {
		// etcd could begin a new cluster without its manifest's flags.
		if file := staticpod.Path(config.ManifestsDir, component); component != staticpods.Components()[0] && !nodefiles.Any(ctx, t.Host, file) {
			if err := t.Host.WriteFile(ctx, file, data, 0o600); err != nil {
				return err
			}
			delete(manifests, component) // there is nothing to replace
		}
	}
	if t.Restarter != nil && t.PrepareEtcd != nil && manifests[roster.Etcd] != nil {
		if err := t.PrepareEtcd(ctx); err != nil {
			return err
		}
	}
	if t.Restarter != nil {
		return t.Restarter.Swap(ctx, manifests)
	}
	workflow.Report(ctx, "would replace "+strings.Join(slices.Sorted(maps.Keys(manifests)), ", "))
	for component, data := range manifests {
		if err := t.Host.WriteFile(ctx, staticpod.Path(config.ManifestsDir, component), data, 0o600); err != nil {
			return err
		}
		if err := restart.EndTrial(ctx, t.Host, component); err != nil {
			return err
		}
	}
	return nil
}
