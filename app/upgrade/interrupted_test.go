package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// TestInterruptedSwapIsNoManualChange: a manifest that a killed apply has written can be taken
// back, although its trial has not ended. An edit of that manifest is still refused.
func TestInterruptedSwapIsNoManualChange(t *testing.T) {
	const file, flag = config.ManifestsDir + "/kube-scheduler.yaml", "    - --leader-elect=true\n"
	for added, refused := range map[string]bool{"--v=2": false, "--v=3": true} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewEtcdUser(t)
			if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
				t.Fatal(err)
			}
			begun := published(t, w.Ports())
			begun.Scheduler.ExtraArgs = append(begun.Scheduler.ExtraArgs, config.Arg{Name: "v", Value: "2"})
			task := &rollout.Task{Files: w.Host, Config: begun}
			if err := workflow.Run(t.Context(), []workflow.Phase[rollout.Task]{rollout.BeginPhase()}, task, workflow.Options{}); err != nil {
				t.Fatal(err)
			}
			earlier := string(w.Read(file))
			w.File(config.ManifestsDir+"/.kube-scheduler.yaml.before", earlier, 0o600)
			w.File(file, strings.Replace(earlier, flag, flag+"    - "+added+"\n", 1), 0o600)

			in := ReconfigureInput{DryRun: true, IgnorePreflight: []string{"all"}}
			_, err := Refresh(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(workflow.Event) {})
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "changed by hand") {
				t.Errorf("with %s: %v, want a refusal: %t", added, err, refused)
			}
		})
	}
}
