package bootstrap_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// TestProfiling: a new cluster serves no profiles, also on control planes that
// kubeadm joins, unless the user wants it.
func TestProfiling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		in := apptest.Input()
		in.Config.Cluster.Scheduler.ExtraArgs = []config.Arg{{Name: "profiling", Value: "true"}}
		if _, _, err := w.Init(t.Context(), in, nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		for pod, want := range map[string]string{"kube-apiserver": "false", "kube-controller-manager": "false", "kube-scheduler": "true"} {
			if text := string(w.Read("/etc/kubernetes/manifests/" + pod + ".yaml")); strings.Count(text, "--profiling") != 1 || !strings.Contains(text, "--profiling="+want+"\n") {
				t.Errorf("%s has not --profiling=%s:\n%s", pod, want, text)
			}
		}
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}}
		if err := w.API.Get(t.Context(), cm); err != nil {
			t.Fatal(err)
		}
		for kind, n := range map[string]int{"false": 2, "true": 1} {
			shape := regexp.MustCompile(`name: profiling\n +value: "` + kind + `"`)
			if found := shape.FindAllString(cm.Data["ClusterConfiguration"], -1); len(found) != n {
				t.Errorf("kubeadm-config has %d components with profiling=%s, want %d:\n%s", len(found), kind, n, cm.Data["ClusterConfiguration"])
			}
		}
	})
}

// TestProfilingOfExisting: what an earlier version of hactl made is not changed,
// and the same command still succeeds.
func TestProfilingOfExisting(t *testing.T) {
	line := regexp.MustCompile(`(?m)^.*profiling.*\n`)
	for name, manifests := range map[string]bool{"Whole": true, "OnlyBegun": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
					t.Fatal(app.Explain(err))
				}
				// Make it what the earlier version would have made.
				files := []string{nodefiles.JournalPath}
				for _, pod := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
					file := "/etc/kubernetes/manifests/" + pod + ".yaml"
					if manifests {
						files = append(files, file)
					} else if err := w.Host.Remove(t.Context(), file); err != nil {
						t.Fatal(err)
					}
				}
				for _, file := range files {
					w.File(file, line.ReplaceAllString(string(w.Read(file)), ""), 0o600)
				}
				_, l, err := w.Init(t.Context(), apptest.Input(), nil)
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				if end := l.Ends()["control-plane/apiserver"]; manifests && end != workflow.Unchanged {
					t.Errorf("control-plane/apiserver: %v", end)
				}
				if text := string(w.Read("/etc/kubernetes/manifests/kube-apiserver.yaml")); strings.Contains(text, "profiling") {
					t.Errorf("the flag was added:\n%s", text)
				}
			})
		})
	}
}
