package health_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/phases/health"
)

// runKubeVIP gives the Lease a holder, and each host a pod. One whose name ends with "!" keeps exiting with 0.
func (w *world) runKubeVIP(holder string, hosts ...string) {
	w.set(&coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "plndr-cp-lock"}, Spec: coordinationv1.LeaseSpec{HolderIdentity: &holder},
	})
	var list corev1.PodList
	for _, host := range hosts {
		status := corev1.ContainerStatus{Name: "kube-vip", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
		host, exits := strings.CutSuffix(host, "!")
		if exits {
			status.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
			status.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{StartedAt: metav1.NewTime(clock), FinishedAt: metav1.NewTime(clock)}
		}
		c := corev1.Container{Name: "kube-vip", Image: "kube-vip", Args: []string{"manager", "--arp", "--controlplane", "--address=10.0.0.9"}}
		list.Items = append(list.Items, corev1.Pod{
			Spec:   corev1.PodSpec{NodeName: host, Containers: []corev1.Container{c}},
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{status}},
		})
	}
	w.api.HandleRaw(holders.PodsPath, func() ([]byte, error) { return json.Marshal(list) })
}

func TestKubeVIP(t *testing.T) {
	for _, c := range []struct {
		reason, holder, hosts string
		dead, healthy         bool
		want                  []string
		never                 string
	}{
		{
			reason: "all work", holder: "cp-2.example.com", hosts: "cp-1 cp-2 cp-3", healthy: true,
			want: []string{"cp-1 10.0.0.9 running cp-2 10.0.0.9 running, holds the address"},
		},
		{reason: "a worker's kubelet can publish any pod", hosts: "w-1!", healthy: true, never: "kube-vip"},
		{
			reason: "two can take over from each other", holder: "cp-1", hosts: "cp-1 cp-2", healthy: true,
			want: []string{"cp-3 - missing", "advice: kube-vip is missing on cp-3"},
		},
		{reason: "only one has it", holder: "cp-1", hosts: "cp-1", want: []string{"missing on cp-2, cp-3", "no failover is possible"}},
		{
			reason: "a wrong interface", holder: "cp-1", hosts: "cp-1 cp-2! cp-3!",
			want: []string{"kube-vip on cp-2: keeps exiting", "kube-vip on cp-3: keeps exiting", "only cp-1 can hold"},
		},
		{
			reason: "its last host was reset", dead: true, never: "firewall",
			want: []string{"attention: the control-plane endpoint", "no control plane runs it now", "its kubelet needs the endpoint"},
		},
		{reason: "none works", hosts: "cp-1! cp-2! cp-3!", dead: true, want: []string{"no control plane has both"}, never: "firewall"},
		{reason: "nobody leads", hosts: "cp-1 cp-2 cp-3", dead: true, want: []string{"no host that works has taken it"}},
		{reason: "the holder is not reached", holder: "cp-3", hosts: "cp-1 cp-2 cp-3", dead: true, want: []string{"should have this address on cp-3"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.runKubeVIP(c.holder, strings.Fields(c.hosts)...)
			if c.dead {
				w.answers["https://lb.example.com:6443"] = fails(&url.Error{Op: "Get", Err: syscall.EHOSTUNREACH})
				worker := node("w-1", "10.0.0.21")
				worker.Status.Conditions[0].Status = corev1.ConditionUnknown
				w.set(worker)
			}
			s := health.NewStatus(health.Gather(t.Context(), &w.task))
			var out strings.Builder
			if err := s.Text(&out); err != nil {
				t.Fatal(err)
			}
			text := strings.Join(strings.Fields(out.String()), " ")
			for _, want := range c.want {
				if !strings.Contains(text, want) {
					t.Errorf("%s: no %q in:\n%s", c.reason, want, &out)
				}
			}
			if s.Healthy != c.healthy || c.never != "" && strings.Contains(text, c.never) {
				t.Errorf("%s: want healthy: %t, and no %q:\n%s", c.reason, c.healthy, c.never, &out)
			}
		})
	}
}
