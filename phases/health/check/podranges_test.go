package check

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestNodesWithoutAPodRange(t *testing.T) {
	flannel := corev1.Container{Name: "kube-flannel", Command: []string{"/opt/bin/flanneld", "--kube-subnet-mgr"}}
	const used = "10.244.0.0/24"
	for name, c := range map[string]struct {
		network    corev1.Container
		own, other string
		why        string
	}{
		"NoSubnet":   {network: flannel, why: "no Node has one"},
		"UsedUp":     {network: flannel, other: used, why: "is used up"},
		"OtherFault": {network: flannel, own: used},
		"NeedsNone":  {network: corev1.Container{Name: "calico-node"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := kubetest.NewMemory()
			set := networkAgent(1, 2, 1)
			set.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "agent"}}
			set.Spec.Template.Spec.Containers = []corev1.Container{c.network}
			set.Status.NumberUnavailable = 1
			pod := &corev1.Pod{Spec: set.Spec.Template.Spec}
			pod.ObjectMeta = metav1.ObjectMeta{Namespace: "net", Name: "agent-x", GenerateName: "agent-", Labels: set.Spec.Selector.MatchLabels}
			pod.Spec.NodeName = "w-2"
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
				State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			}}
			node := func(name, podRange string) *corev1.Node {
				return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.NodeSpec{PodCIDR: podRange}}
			}
			if err := errors.Join(api.Set(set), api.Set(pod), api.Set(node("w-1", c.other)), api.Set(node("w-2", c.own))); err != nil {
				t.Fatal(err)
			}
			task := &Task{API: api, Limit: time.Minute}
			rollout := fmt.Sprint(awaitRollout(t.Context(), task))
			findings := FailingPods(t.Context(), api, time.Now()).Findings
			causes := (&starter{Task: task, cluster: &survey{}}).agentCauses(t.Context())
			if len(findings) != 1 || !strings.Contains(findings[0].Why, c.why) {
				t.Fatalf("%s: want one finding with %q, got %+v", name, c.why, findings)
			}
			for reader, text := range map[string]string{"apply": rollout, "status": findings[0].What, "check": causes[0].Node + causes[0].What} {
				if strings.Contains(text, "pod range") != (c.why != "") || !strings.Contains(text, "w-2") {
					t.Errorf("%s: %s says %q", name, reader, text)
				}
			}
		})
	}
}
