package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// controlPlane is a node whose components have been ready for an hour.
type controlPlane struct {
	now  time.Time
	node *corev1.Node
	pods map[string]*corev1.Pod
}

func newControlPlane() *controlPlane {
	c := &controlPlane{now: time.Now().Truncate(time.Second), pods: map[string]*corev1.Pod{}}
	c.node = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp", Labels: map[string]string{config.ControlPlaneRole: ""}}}
	c.setNode(corev1.ConditionTrue, time.Hour)
	for _, name := range []string{"etcd", "kube-apiserver", "kube-scheduler"} {
		c.pods[name] = &corev1.Pod{Spec: corev1.PodSpec{NodeName: "cp"}, ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: name + "-cp", Labels: map[string]string{"tier": "control-plane", "component": name},
			Annotations: map[string]string{corev1.MirrorPodAnnotationKey: "hash"},
		}}
		c.run(name, time.Hour, corev1.ConditionTrue)
	}
	return c
}

func (c *controlPlane) ago(d time.Duration) metav1.Time { return metav1.NewTime(c.now.Add(-d)) }

func (c *controlPlane) setNode(ready corev1.ConditionStatus, since time.Duration) {
	c.node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, LastTransitionTime: c.ago(since)}}
}

func (c *controlPlane) run(name string, since time.Duration, ready corev1.ConditionStatus) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: c.ago(since)}}
	c.pods[name].Status = corev1.PodStatus{
		Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: c.ago(time.Hour)}},
		ContainerStatuses: []corev1.ContainerStatus{{State: running}},
	}
}

// restart makes a component ready again, after a run between two times.
func (c *controlPlane) restart(name string, times int32, began, ended time.Duration) {
	c.run(name, ended, corev1.ConditionTrue)
	status := &c.pods[name].Status.ContainerStatuses[0]
	status.RestartCount = times
	status.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
		ExitCode: 137, Reason: "OOMKilled", StartedAt: c.ago(began), FinishedAt: c.ago(ended),
	}
}

func (c *controlPlane) api(t *testing.T) kube.API {
	api := kubetest.NewMemory()
	objects := []kube.Object{c.node}
	for _, p := range c.pods {
		objects = append(objects, p)
	}
	for _, o := range objects {
		if err := api.Set(o); err != nil {
			t.Fatal(err)
		}
	}
	return api
}

func TestFailingComponents(t *testing.T) {
	const server, scheduler, unready = "kube-apiserver", "kube-scheduler", corev1.ConditionFalse
	for name, test := range map[string]struct {
		change            func(*controlPlane)
		finding, starting string
	}{
		"all is ready":     {change: func(*controlPlane) {}},
		"it stays unready": {func(c *controlPlane) { c.run(server, 2*time.Minute, unready) }, "kube-apiserver-cp stays unready", ""},
		"it has started":   {func(c *controlPlane) { c.run(server, time.Minute, unready) }, "", "kube-apiserver-cp"},
		"etcd is just back": {func(c *controlPlane) {
			c.run(server, time.Hour, unready)
			c.run("etcd", time.Minute, corev1.ConditionTrue)
		}, "", "kube-apiserver-cp"},
		"its node is just back": {func(c *controlPlane) {
			c.run(server, time.Hour, unready)
			c.setNode(corev1.ConditionTrue, time.Minute)
		}, "", "kube-apiserver-cp"},
		"its node is down": {change: func(c *controlPlane) {
			c.run(server, time.Hour, unready)
			c.setNode(corev1.ConditionUnknown, time.Hour)
		}},
		"a worker has published it": {change: func(c *controlPlane) {
			c.run(server, time.Hour, unready)
			c.pods[server].Spec.NodeName = "worker"
		}},
		"it is not static": {change: func(c *controlPlane) {
			c.run(server, time.Hour, unready)
			c.pods[server].Annotations = nil
		}},
		"it backs off": {func(c *controlPlane) {
			c.run(scheduler, 0, unready)
			c.pods[scheduler].Status.ContainerStatuses[0].State = corev1.ContainerState{
				Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"},
			}
		}, "kube-scheduler-cp fails: CrashLoopBackOff", ""},
		"it is ready between two deaths": {
			func(c *controlPlane) { c.restart(server, 3, 5*time.Minute, time.Minute) }, "3 times so far, last with exit code 137 (OOMKilled)", "",
		},
		"it has restarted twice":  {change: func(c *controlPlane) { c.restart(server, 2, 5*time.Minute, time.Minute) }},
		"its last run was long":   {change: func(c *controlPlane) { c.restart(server, 9, 20*time.Minute, time.Minute) }},
		"its restarts have ended": {change: func(c *controlPlane) { c.restart(server, 9, 15*time.Minute, 11*time.Minute) }},
		"boots have ended it": {change: func(c *controlPlane) {
			c.restart("etcd", 3, 5*time.Minute, 2*time.Minute)
			c.pods["etcd"].Status.ContainerStatuses[0].LastTerminationState.Terminated.Reason = "Unknown"
		}},
		"it has lost its API server": {change: func(c *controlPlane) {
			c.restart(scheduler, 9, 5*time.Minute, 4*time.Minute)
			c.run(server, 5*time.Minute, corev1.ConditionTrue)
		}},
	} {
		c := newControlPlane()
		test.change(c)
		got := FailingComponents(t.Context(), c.api(t), c.now)
		var findings []string
		for _, f := range got.Findings {
			findings = append(findings, f.What)
		}
		text := strings.Join(findings, "\n")
		if len(findings) > 1 || (text == "") != (test.finding == "") || !strings.Contains(text, test.finding) {
			t.Errorf("%s: got the findings %q, want %q", name, findings, test.finding)
		}
		if !slices.Equal(got.Starting, strings.Fields(test.starting)) {
			t.Errorf("%s: %q are starting, want %q", name, got.Starting, test.starting)
		}
	}
}

func TestDNSIsStartingUntilItIsAFinding(t *testing.T) {
	for unreadyFor, isFinding := range map[time.Duration]bool{startLimit: false, startLimit + time.Second: true} {
		c := newControlPlane()
		dns := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "dns", Labels: map[string]string{"k8s-app": "kube-dns"}}}
		dns.Spec.NodeName = "cp"
		dns.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: c.ago(unreadyFor)}}
		c.pods["dns"] = dns
		got := FailingPods(t.Context(), c.api(t), c.now)
		if (len(got.Findings) == 1) != isFinding || (len(got.Starting) == 1) == isFinding {
			t.Errorf("after %s: %+v", unreadyFor, got)
		}
	}
}
