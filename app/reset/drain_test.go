package reset

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// TestResetDrains: the API server gets its signal while clients are kept away and its member still
// works. Whatever prevents that is a warning, and the reset goes on.
func TestResetDrains(t *testing.T) {
	const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	for name, c := range map[string]struct {
		state         cri.State
		fails, remove string // an argument of iptables, and text of the manifest
		drained       bool
		warning       string
	}{
		"Drained":     {state: cri.Running, drained: true},
		"NotRunning":  {state: cri.Exited},
		"NoIptables":  {state: cri.Running, fails: "-N", warning: "iptables is installed"},
		"RuleRefused": {state: cri.Running, fails: "DROP", warning: "iptables and kill"},
		"NoPortFlag":  {state: cri.Running, remove: "    - --secure-port=6443\n", warning: "--secure-port"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newResetWorld(t)
				w.File(manifest, strings.Replace(string(w.Read(manifest)), c.remove, "", 1), 0o600)
				w.Runtime.SetContainer(cri.Container{ID: "api", Namespace: "kube-system", Pod: "kube-apiserver-cp-1", Name: "kube-apiserver", State: c.state})
				sockets := `LISTEN 0 4096 *:6443 *:* users:(("kube-apiserver",pid=42,fd=3))`
				rules, drained := 0, false
				w.Host.Handle("ss", func([]string) ([]byte, error) { return []byte(sockets), nil })
				w.Host.Handle("iptables", func(argv []string) ([]byte, error) {
					switch {
					case slices.Contains(argv, c.fails):
						return nil, errors.New("exit status 1")
					case slices.Contains(argv, "-A"):
						rules++
					case slices.Contains(argv, "-F"):
						rules = 0
					}
					return nil, nil
				})
				w.Host.Handle("kill", func([]string) ([]byte, error) {
					drained, sockets = rules == 2 && slices.Contains(w.members(), "cp-1"), ""
					return nil, nil
				})

				_, log, err := w.reset(t.Context(), resetInput())
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				if drained != c.drained || rules != 0 || slices.Contains(w.members(), "cp-1") {
					t.Errorf("drained: %t, want %t; %d rules are left; members: %q", drained, c.drained, rules, w.members())
				}
				var warning string
				for _, e := range log.Events {
					if e.Kind == workflow.Warning {
						warning += e.Reason
					}
				}
				if !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
					t.Errorf("warning %q, want %q", warning, c.warning)
				}
			})
		})
	}
}
