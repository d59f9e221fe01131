package encryption

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// configuration is what the cluster stores in kubeadm-config and hactl-config.
type configuration struct{ m *app.Machine }

func (s configuration) fetch(ctx context.Context) (*config.Cluster, error) {
	c, _, err := publish.FetchJoin(ctx, s.m.API, wait.Outage)
	if err != nil {
		return nil, err
	}
	if release.TooNew(c.Version) { // storing it would lose the fields that hactl does not know
		return nil, faults.CodeUnsafe.Fault("Kubernetes "+textfile.Foreign(c.Version)+" is newer than this hactl knows", nil, "use a newer hactl")
	}
	return c, publish.FetchOwn(ctx, s.m.API, wait.Outage, c)
}

// setMode writes the documents that say otherwise. It begins no rollout: the stages bring the
// flag to the control planes, and workers do not need it.
func (s configuration) setMode(ctx context.Context, mode atrest.Mode) error {
	c, err := s.fetch(ctx)
	if err != nil {
		return err
	}
	note := workflow.Lift(rollout.NoteEditsPhase(), func(*publish.Task) *rollout.Task {
		return &rollout.Task{API: s.m.API, Limit: wait.Outage}
	})
	upload := publish.ConfigPhase()
	var only []string
	if atrest.ModeOf(c) != mode {
		atrest.Set(c, mode)
		only = append(only, note.Name, upload.Name+"/kubeadm")
	}
	if on := mode == atrest.Enabled; c.WantsEncryption() != on {
		c.SecretsEncryption = config.SwitchOf(&on)
		only = append(only, upload.Name+"/hactl")
	}
	if len(only) == 0 {
		return nil
	}
	t := &publish.Task{API: s.m.API, Cluster: c, Limit: wait.Outage}
	return app.WithoutPhase(workflow.Run(ctx, []workflow.Phase[publish.Task]{note, upload}, t, workflow.Options{Only: only, Now: s.m.Now}))
}
