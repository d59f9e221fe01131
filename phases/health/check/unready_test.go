package check

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestStayUnready(t *testing.T) {
	now := time.Now()
	long, just := metav1.NewTime(now.Add(-time.Hour)), metav1.NewTime(now.Add(-10*time.Second))
	node := func(name string, status corev1.ConditionStatus, since metav1.Time) (n corev1.Node) {
		n.Name, n.Status.Conditions = name, []corev1.NodeCondition{{Type: corev1.NodeReady, Status: status, LastTransitionTime: since}}
		return n
	}
	pod := func(node string, phase corev1.PodPhase, status corev1.ConditionStatus, since metav1.Time) (p corev1.Pod) {
		p.Spec.NodeName, p.Status.Phase = node, phase
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: status, LastTransitionTime: since}}
		return p
	}
	nodes := []corev1.Node{node("well", "True", long), node("booted", "True", just), node("down", "Unknown", long)}
	serving, unplaced := pod("well", "Running", "True", long), pod("", "Pending", "False", long)
	for name, c := range map[string]struct {
		pods []corev1.Pod
		want int
	}{
		"Ready":          {[]corev1.Pod{serving}, 0},
		"Unready":        {[]corev1.Pod{serving, pod("well", "Running", "False", long)}, 1},
		"Starting":       {[]corev1.Pod{pod("well", "Running", "False", just)}, 0},
		"NodeIsBack":     {[]corev1.Pod{pod("booted", "Running", "False", long)}, 0},
		"NodeIsDown":     {[]corev1.Pod{pod("down", "Running", "False", long)}, 0},
		"EvictedLongAgo": {[]corev1.Pod{serving, pod("well", "Failed", "False", long)}, 0},
		"SpareReplica":   {[]corev1.Pod{serving, unplaced}, 0},
		"NoReplica":      {[]corev1.Pod{unplaced, unplaced}, 2},
	} {
		if got := stayUnready(c.pods, nodes, now); len(got) != c.want {
			t.Errorf("%s: %d pods stay unready, want %d", name, len(got), c.want)
		}
	}
}
