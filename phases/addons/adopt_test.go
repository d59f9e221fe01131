package addons

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/workflow"
)

// TestAdopt: an upgrade keeps what users have configured, and does not bring back what
// they have replaced.
func TestAdopt(t *testing.T) {
	cases := map[string]struct {
		reason  string
		proxy   func(*Task) // the cluster's
		mode    string
		noProxy bool
	}{
		"Generated": {reason: "it follows the defaults", mode: "iptables", proxy: func(*Task) {}},
		"Users": {reason: "the mode is theirs", mode: "nftables", proxy: func(t *Task) {
			t.Cluster.KubeProxy.Mode, t.Cluster.KubeProxyGiven = "nftables", true
		}},
		"Replaced": {reason: "a pod network does its work", mode: "iptables", noProxy: true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			task, api := newTask()
			if c.proxy == nil {
				task.Cluster.ProxyDisabled = true
			} else {
				c.proxy(task)
			}
			run(t, task)
			later, _ := newTask()
			if err := Adopt(t.Context(), api, time.Second, later.Cluster); err != nil {
				t.Fatal(err)
			}
			if got := later.Cluster; got.ProxyDisabled != c.noProxy || string(got.KubeProxy.Mode) != c.mode || got.DNS.Disabled {
				t.Errorf("%s: disabled %v, mode %q", c.reason, got.ProxyDisabled, got.KubeProxy.Mode)
			}
			later.API = api
			for phase, end := range run(t, later).ends {
				if end != workflow.Unchanged && end != workflow.Skipped {
					t.Errorf("%s: %s is %s", c.reason, phase, end)
				}
			}
			if err := api.Delete(t.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}}); err != nil {
				t.Fatal(err)
			}
			if err := Adopt(t.Context(), api, time.Second, later.Cluster); err != nil || !later.Cluster.DNS.Disabled {
				t.Errorf("without CoreDNS: disabled %v, %v", later.Cluster.DNS.Disabled, err)
			}
		})
	}
}

// From v1.40 on, an empty mode means nftables. A generated configuration must say iptables before that.
func TestAnUpgradeFillsInTheModeOfKubeProxy(t *testing.T) {
	_, api := newTask()
	for _, step := range [][2]string{{"v1.36.4", `mode: ""`}, {"v1.37.1", "mode: iptables"}} {
		task, _ := newTask()
		task.API, task.Cluster.Version = api, step[0]
		stored := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: KubeProxy}}
		if isUpgrade := api.Get(t.Context(), stored) == nil; isUpgrade {
			if err := Adopt(t.Context(), api, time.Second, task.Cluster); err != nil {
				t.Fatal(err)
			}
		}
		run(t, task)
		if err := api.Get(t.Context(), stored); err != nil || !strings.Contains(stored.Data["config.conf"], "\n"+step[1]+"\n") {
			t.Fatalf("%s has %q: %v", step[0], stored.Data["config.conf"], err)
		}
	}
}
