package check

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestChooseNodes(t *testing.T) {
	node := func(name, system string, ready corev1.ConditionStatus, taints ...corev1.Taint) corev1.Node {
		return corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.NodeSpec{Taints: taints}, Status: corev1.NodeStatus{
			NodeInfo: corev1.NodeSystemInfo{OperatingSystem: system}, Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}},
		}}
	}
	s := &starter{Task: &Task{}, cluster: &survey{nodes: []corev1.Node{
		node("gpu", "linux", corev1.ConditionTrue, corev1.Taint{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}),
		node("off", "linux", corev1.ConditionUnknown), node("win", "windows", corev1.ConditionTrue),
	}}}
	chosen, err := s.chooseNodes()
	if err != nil || len(chosen) != 1 || chosen[0].Name != "gpu" {
		t.Fatalf("%d nodes, %v", len(chosen), err)
	}
	want := Setup{
		Nodes: []string{"gpu", "off", "win"}, Notes: []string{"ordinary pods do not go to gpu: taint gpu:NoSchedule"},
		Observation: Observation{Paths: []Path{
			{Kind: PodStart, From: "off", State: Broken, Detail: "the node is off, or its kubelet does not reach the API"},
			{Kind: PodStart, From: "win", State: Unchecked, Detail: "the node runs windows, not Linux"},
		}},
	}
	got := s.Setup
	if diff := cmp.Diff(want.Paths, got.Paths) + cmp.Diff(want.Nodes, got.Nodes) + cmp.Diff(want.Notes, got.Notes); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
