package podnetwork

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

func TestStartScript(t *testing.T) {
	const v4, v6 = "FLANNEL_SUBNET=10.244.3.129/25\n", "FLANNEL_IPV6_SUBNET=fd00:0:0:3::a01/120\n"
	for subnets, want := range map[string]string{
		v4:      `[[{"subnet": "10.244.3.128/25"}]]`,
		v6:      `[[{"subnet": "fd00:0:0:3::a00/120"}]]`,
		v4 + v6: `[[{"subnet": "10.244.3.128/25"}], [{"subnet": "fd00:0:0:3::a00/120"}]]`,
	} {
		dir := t.TempDir()
		conflist := filepath.Join(dir, "conflist")
		// In flanneld's place, a command that only writes its file.
		start := exec.CommandContext(t.Context(), "sh", "-c", startScript, "start.sh",
			"sh", "-c", `printf %s "$0" >"$STATE_DIR/subnet.env"`, subnets+"FLANNEL_MTU=1450\n")
		start.Env = append(os.Environ(), "STATE_DIR="+dir, "CNI_CONFIG="+conflist)
		if out, err := start.CombinedOutput(); err != nil || len(out) > 0 {
			t.Fatalf("%v: %s", err, out)
		}
		got, err := os.ReadFile(conflist)
		if !json.Valid(got) || !strings.Contains(string(got), want) || !strings.Contains(string(got), `"mtu": 1450`) {
			t.Errorf("want the ranges %s, got %v:\n%s", want, err, got)
		}
	}
}

func newTask(t *testing.T, files ...string) *Task {
	c := &config.Init{}
	c.Default()
	c.Node.Name, c.Cluster.Networking.PodSubnets = "cp-1", []netip.Prefix{DefaultSubnet()}
	h := hosttest.NewMemory()
	for _, file := range files {
		if err := h.WriteFile(t.Context(), file, nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return &Task{Host: h, Config: c, Wanted: true}
}

func pod(addon, node string, ready bool) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: addon, Namespace: metav1.NamespaceSystem, Labels: map[string]string{"k8s-app": addon}},
		Spec:       corev1.PodSpec{NodeName: node},
		Status:     corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Ready: ready}}},
	}
}

func TestPhaseSucceedsOnlyIfPodsRun(t *testing.T) {
	cases := map[string]struct {
		flannelOn string
		dnsReady  bool
		taints    []corev1.Taint
		want      string
	}{
		"Works":     {flannelOn: "cp-1", dnsReady: true},
		"Elsewhere": {flannelOn: "cp-2", dnsReady: true, want: "flannel: no pod yet"},
		"NoDNS":     {flannelOn: "cp-1", want: "CoreDNS: not ready"},
		"Tainted":   {flannelOn: "cp-1", taints: []corev1.Taint{{Key: "mine", Effect: corev1.TaintEffectNoSchedule}}},
	}
	for name, c := range cases {
		synctest.Test(t, func(t *testing.T) {
			task, api := newTask(t), kube.NewMemory()
			task.API, task.Config.Node.Taints = api, append(task.Config.Node.Taints, c.taints...)
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			if err := errors.Join(api.Set(node), api.Set(pod(ObjectName, c.flannelOn, true)), api.Set(pod("kube-dns", "cp-1", c.dnsReady))); err != nil {
				t.Fatal(err)
			}
			err := workflow.Run(t.Context(), []workflow.Phase[Task]{Phase()}, task, workflow.Options{})
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		})
	}
}

func TestWaitNamesWhatItWaitsBehind(t *testing.T) {
	exiting := func(node string) *corev1.Pod {
		p := pod("kube-proxy", node, false)
		p.Status.ContainerStatuses[0].RestartCount = 2
		p.Status.ContainerStatuses[0].State.Terminated = &corev1.ContainerStateTerminated{ExitCode: 1}
		return p
	}
	refused := pod("kube-dns", "", false)
	refused.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "Insufficient cpu"},
	}
	for name, c := range map[string]struct {
		other                   *corev1.Pod
		flannelReady, endsEarly bool
		want                    string
	}{
		"Proxy":          {other: exiting("cp-1"), endsEarly: true, want: "waits behind kube-proxy"},
		"ProxyElsewhere": {other: exiting("cp-2"), want: "flannel: not ready"},
		"Scheduler":      {other: refused, flannelReady: true, want: "Insufficient cpu"},
	} {
		synctest.Test(t, func(t *testing.T) {
			task, api := newTask(t), kube.NewMemory()
			task.API = api
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			if err := errors.Join(api.Set(node), api.Set(pod(ObjectName, "cp-1", c.flannelReady)), api.Set(c.other)); err != nil {
				t.Fatal(err)
			}
			var first workflow.Event
			began := time.Now()
			err := task.await(workflow.Reporting(t.Context(), "wait", func(e workflow.Event) {
				if first.Reason == "" {
					first = e
				}
			}, time.Now))
			if !strings.Contains(first.Reason, c.want) || first.Elapsed > time.Second {
				t.Errorf("%s: after %s, it says %q", name, first.Elapsed, first.Reason)
			}
			if took := time.Since(began); err == nil || !strings.Contains(err.Error(), c.want) || (took < time.Minute) != c.endsEarly {
				t.Errorf("%s: after %s: %v", name, took, err)
			}
		})
	}
}

func TestCheck(t *testing.T) {
	prepared := []string{"/opt/cni/bin/bridge", "/opt/cni/bin/host-local", "/opt/cni/bin/portmap", ConfigFile, "/proc/sys/net/bridge"}
	if err := Check(newTask(t, prepared...)).Run(t.Context()); err != nil {
		t.Error(err)
	}
	for want, files := range map[string][]string{
		"plugin bridge":       prepared[1:],
		"br_netfilter":        prepared[:4],
		"another pod network": append([]string{"/etc/cni/net.d/10-calico.conflist"}, prepared...),
	} {
		if err := Check(newTask(t, files...)).Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
