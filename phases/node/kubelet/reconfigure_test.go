package kubelet_test

import (
	"bytes"
	"context"
	"errors"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/kubelet"
)

// TestConfigPhase: the kubelet gets a changed configuration, and keeps the earlier one if
// it does not work with that.
func TestConfigPhase(t *testing.T) {
	file := path.Join(config.KubeletDir, "config.yaml")
	cases := map[string]struct {
		reason   string
		pods     int32
		edit     string // a comment in the file
		broken   bool
		killed   bool // an earlier run, after it had written the file
		restarts int
		want     workflow.Kind
	}{
		"Same":         {reason: "a restart costs something", pods: 110, edit: "# mine\n", want: workflow.Unchanged},
		"Changed":      {reason: "the cluster has another one", pods: 250, restarts: 1, want: workflow.Finished},
		"Broken":       {reason: "the earlier one works", pods: 250, broken: true, restarts: 2, want: workflow.Failed},
		"Killed":       {reason: "the kubelet may still have the earlier one", pods: 250, killed: true, restarts: 1, want: workflow.Finished},
		"KilledBroken": {reason: "the earlier one is not forgotten", pods: 250, killed: true, broken: true, restarts: 2, want: workflow.Failed},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conf := load(t, "default")
				conf.Cluster.Kubelet.MaxPods = 110
				m := newMachine(t, conf)
				if _, _, err := m.run(t, kubelet.StartPhase()); err != nil {
					t.Fatal(err)
				}
				before := append([]byte(c.edit), m.read(t, file)...)
				m.file(t, file, string(before))
				m.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true, Enabled: true})
				m.actions = nil
				conf.Cluster.Kubelet.MaxPods = c.pods
				m.task.HealthLimit = time.Minute
				m.task.Healthy = func(context.Context, string) error {
					if c.broken && !bytes.Equal(m.read(t, file), before) {
						return errors.New("connection refused")
					}
					return nil
				}
				if c.killed {
					m.file(t, path.Join(config.KubeletDir, ".config.yaml.before"), string(before))
					m.file(t, file, strings.ReplaceAll(string(before), "maxPods: 110", "maxPods: 250"))
				}
				end, _, err := m.run(t, kubelet.ConfigPhase())
				if end != c.want || (err != nil) != c.broken || len(m.actions) != c.restarts {
					t.Errorf("%s: the end is %s, %v, after %q", c.reason, end, err, m.actions)
				}
				if kept := bytes.Equal(m.read(t, file), before); kept != (c.want != workflow.Finished) {
					t.Errorf("%s: the earlier configuration is there: %v", c.reason, kept)
				}
				if _, err := m.Stat(t.Context(), path.Join(config.KubeletDir, ".config.yaml.before")); err == nil {
					t.Errorf("%s: a copy is left", c.reason)
				}
			})
		})
	}
}
