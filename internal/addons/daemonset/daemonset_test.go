package daemonset

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// stalledSet has old pods on 20 nodes, of which node-0 is dead. Like the controller, it replaces only deleted pods.
type stalledSet struct {
	*testing.T
	api *kubetest.Memory
	set *appsv1.DaemonSet
}

const nodes = 20

func newStalledSet(t *testing.T) *stalledSet {
	s := &stalledSet{t, kubetest.NewMemory(), &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "proxy", UID: "set", Annotations: map[string]string{appsv1.DeprecatedTemplateGeneration: "2"}},
		Spec:       appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "proxy"}}},
		Status:     appsv1.DaemonSetStatus{DesiredNumberScheduled: nodes},
	}}
	if err := s.api.Set(s.set); err != nil {
		t.Fatal(err)
	}
	if err := s.api.Get(t.Context(), s.set); err != nil {
		t.Fatal(err)
	}
	s.fill("1", corev1.ConditionTrue)
	return s
}

// fill gives each node without a pod one, and returns their number.
func (s *stalledSet) fill(generation string, ready corev1.ConditionStatus) (created int) {
	for i := range nodes {
		name := fmt.Sprint("node-", i)
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}
		if s.api.Get(s.Context(), pod) == nil {
			continue
		}
		pod.UID, pod.Spec.NodeName = types.UID(name+generation), name
		pod.Labels = map[string]string{"app": "proxy", generationLabel: generation}
		pod.OwnerReferences = []metav1.OwnerReference{{UID: s.set.UID, Controller: new(true)}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}
		if err := s.api.Set(pod); err != nil {
			s.Fatal(err)
		}
		created++
	}
	return created
}

func TestRoller(t *testing.T) {
	for name, c := range map[string]struct {
		unready          []string
		ready            corev1.ConditionStatus
		replaced, widest int
	}{
		"PastADeadNode":       {[]string{"node-0"}, corev1.ConditionTrue, nodes - 1, 3},
		"NewPodsFail":         {[]string{"node-0"}, corev1.ConditionFalse, 1, 1},
		"ControllerNeedsNone": {nil, corev1.ConditionTrue, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStalledSet(t)
				roller := &Roller{API: s.api, Name: "proxy", Unready: c.unready, Width: 3}
				replaced, widest := 0, 0
				for range 100 {
					if _, err := roller.Advance(t.Context()); err != nil {
						t.Fatal(err)
					}
					created := s.fill("2", c.ready)
					replaced, widest = replaced+created, max(widest, created)
					time.Sleep(time.Second)
				}
				if replaced != c.replaced || widest != c.widest {
					t.Errorf("%d pods were replaced, at most %d at once; want %d and %d", replaced, widest, c.replaced, c.widest)
				}
			})
		})
	}
}
