package kubelet_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/kubelet"
)

// report has the kubelet of a node report a version.
func report(t *testing.T, api *kubetest.Memory, name, version string) {
	t.Helper()
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if err := api.Get(context.Background(), n); err != nil && !apierrors.IsNotFound(err) {
		t.Error(err)
	}
	n.Status.NodeInfo.KubeletVersion = version
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if err := api.Set(n); err != nil {
		t.Error(err)
	}
}

func TestVersionPhase(t *testing.T) {
	const earlier, next = "v1.36.5", "v1.37.1"
	cases := map[string]struct {
		reason             string
		running, installed string
		broken             bool
		want               workflow.Kind
		restarts           int
		says               string
	}{
		"Installed": {reason: "the new one takes over", running: earlier, installed: next, want: workflow.Finished, restarts: 1},
		"Same":      {reason: "a restart costs something", running: next, installed: next, want: workflow.Unchanged},
		"Missing":   {reason: "the earlier one would start again", running: earlier, installed: earlier, want: workflow.Failed, says: "the installed kubelet is v1.36.5"},
		"Broken":    {reason: "the node does not work", running: earlier, installed: next, broken: true, want: workflow.Failed, restarts: 1, says: "the node reports kubelet v1.36.5"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, api := newMachine(t, load(t, "default")), kubetest.NewMemory()
				m.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true, Enabled: true})
				m.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes " + c.installed + "\n"), nil })
				m.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
					m.actions = append(m.actions, a)
					if !c.broken {
						time.AfterFunc(3*time.Second, func() { report(t, api, m.task.Node.Name, c.installed) })
					}
					return nil
				})
				m.task.Healthy, m.task.HealthLimit = func(context.Context, string) error { return nil }, time.Minute
				m.task.Program = &kubelet.Program{API: api, Version: next}
				report(t, api, m.task.Node.Name, c.running)
				end, _, err := m.run(t, kubelet.VersionPhase())
				if end != c.want || len(m.actions) != c.restarts || (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: the end is %s after %q, %v", c.reason, end, m.actions, err)
				}
			})
		})
	}
}

// TestVersionPhaseDrain: the kubelet restarts between the eviction of the pods and the end of
// the cordon.
func TestVersionPhaseDrain(t *testing.T) {
	m, api := newMachine(t, load(t, "default")), kubetest.NewMemory()
	report(t, api, m.task.Node.Name, "v1.36.5")
	m.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
	m.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes v1.37.1"), nil })
	var steps []string
	api.HandleRaw("/api/v1/pods", func() ([]byte, error) { steps = append(steps, "evict"); return []byte(`{}`), nil })
	m.HandleService(config.KubeletUnit, func(host.ServiceAction) error {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: m.task.Node.Name}}
		if err := api.Get(t.Context(), n); err != nil || !n.Spec.Unschedulable {
			return errors.Join(errors.New("the node is schedulable"), err)
		}
		steps = append(steps, "restart")
		report(t, api, m.task.Node.Name, "v1.37.1")
		return nil
	})
	m.task.Healthy, m.task.HealthLimit = func(context.Context, string) error { return nil }, 10*time.Second
	m.task.Program = &kubelet.Program{API: api, Version: "v1.37.1", Drain: true, DrainLimit: time.Minute}
	end, _, err := m.run(t, kubelet.VersionPhase())
	if want := []string{"evict", "restart"}; end != workflow.Finished || err != nil || !slices.Equal(slices.Compact(steps), want) {
		t.Errorf("the end is %s, %v after %q", end, err, steps)
	}
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: m.task.Node.Name}}
	if err := api.Get(t.Context(), n); err != nil || n.Spec.Unschedulable {
		t.Errorf("the node is still unschedulable, %v", err)
	}
}
