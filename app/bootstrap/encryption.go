package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/controlplane/encryption"
)

// chooseEncryption gives the API server of a new cluster the key file if the configuration asks
// for it. One that exists stays as it is: only hactl encryption can change that safely.
func chooseEncryption(ctx context.Context, m *app.Machine, in InitInput) error {
	c := &in.Config.Cluster
	if in.Saved != nil || atrest.FollowNode(ctx, m.Host, c) {
		return nil
	}
	hasKey := nodefiles.Any(ctx, m.Host, atrest.File(c))
	if c.WantsEncryption() || hasKey {
		atrest.Set(c, atrest.Enabled)
	}
	if in.AllowEtcdData && !hasKey && atrest.ModeOf(c) == atrest.Enabled {
		fixes := append(atrest.RestoreFixes(c), "if that data is not encrypted, run init without encryption, and then: hactl encryption enable")
		return faults.CodeUnsafe.Fault("a new encryption key would not fit the existing data of etcd", nil, fixes...)
	}
	return nil
}

// decrypts returns the check that this node has the key of existing data.
func decrypts(m *app.Machine, c *config.Cluster) func(context.Context, etcd.Store, string) error {
	return func(ctx context.Context, store etcd.Store, prefix string) error {
		return atrest.CheckExisting(ctx, m.Host, c, store, prefix)
	}
}

// controlPlanePhase writes the manifests, after key has provided the API server's key file.
func controlPlanePhase(key workflow.Phase[encryption.Setup]) workflow.Phase[app.NodeTasks] {
	p := workflow.Lift(controlplane.Phase(), func(t *app.NodeTasks) *controlplane.Task { return &t.ControlPlane })
	p.Phases = slices.Insert(p.Phases, 0, workflow.Lift(key, func(t *app.NodeTasks) *encryption.Setup { return &t.Encryption }))
	return p
}

// uploadConfigPhase stores the configuration, and the sealed key that goes with it.
func uploadConfigPhase() workflow.Phase[Initial] {
	p := workflow.Lift(publish.ConfigPhase(), func(s *Initial) *publish.Task { return &s.Publish })
	p.Phases = append(p.Phases, workflow.Lift(encryption.SharePhase(), func(s *Initial) *encryption.Setup { return &s.Encryption }))
	return p
}

// refuseDuringRotation keeps a control plane from joining with keys that are being replaced.
func (j *joiner) refuseDuringRotation(ctx context.Context) error {
	if j.worker() {
		return nil
	}
	return rotation.Store{API: j.boot, Limit: j.config.Timeouts.KubernetesAPI}.Refuse(ctx, "the join of a control plane")
}

// fetchKey finds out whether the node will get the key for encryption at rest.
func (r *rehearsal) fetchKey(ctx context.Context, t encryption.Setup) error {
	t.Files, t.API = r.files, r.admin
	return app.WithoutPhase(workflow.Run(ctx, []workflow.Phase[encryption.Setup]{encryption.FetchPhase()}, &t, workflow.Options{}))
}
