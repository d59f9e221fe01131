package hardening

import (
	"context"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// oneUser runs all components under one account.
type oneUser struct{ staticpod.Account }

func (u oneUser) Find(context.Context, string) (*staticpod.Account, error) { return &u.Account, nil }
func (u oneUser) Give(context.Context, string) (*staticpod.Account, error) { return &u.Account, nil }

func TestLogDirIsWrittenOnlyForAnotherUser(t *testing.T) {
	task := &Task{Host: hosttest.NewMemory(), Cluster: &config.Cluster{Version: "v1.37.1"}}
	task.Cluster.Profile = config.ProfileHardened
	profile.Add(task.Cluster)
	run := func() {
		if err := workflow.Run(t.Context(), []workflow.Phase[Task]{FilesPhase()}, task, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	if run(); nodefiles.Any(t.Context(), task.Host, profile.LogDir) {
		t.Error("the phase wrote where a timer cannot")
	}
	task.Accounts = oneUser{staticpod.Account{User: 990, Group: 990}}
	run()
	if info, err := task.Host.Stat(t.Context(), profile.LogDir); err != nil || info.Owner.User != 990 {
		t.Errorf("the directory belongs to %v: %v", info.Owner, err)
	}
}
