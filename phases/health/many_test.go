package health_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/phases/health"
)

// TestManyNodes: of a large cluster, people see the control planes and the nodes that are not ready,
// and one finding for what many nodes have in common. JSON has all nodes.
func TestManyNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for i := range 300 {
			n := node(fmt.Sprintf("large-%03d", i), fmt.Sprintf("10.1.%d.%d", i/250, i%250+1))
			if i%5 == 0 {
				n.Status.Conditions[0].Status, n.Status.Conditions[0].Message = corev1.ConditionUnknown, "Kubelet stopped posting node status."
			}
			if i == 7 {
				n.Status.Conditions[0].Status, n.Status.Conditions[0].Message = corev1.ConditionFalse, "PLEG is not healthy"
			}
			w.set(n)
		}
		s := health.NewStatus(health.Gather(t.Context(), &w.task))
		if len(s.Nodes.Items) != 304 || len(s.Findings) != 2 {
			t.Errorf("%d nodes, and the findings %+v", len(s.Nodes.Items), s.Findings)
		}
		var text bytes.Buffer
		if err := s.Text(&text); err != nil {
			t.Fatal(err)
		}
		for _, part := range []string{
			"cp-3 ", "large-000  -              no", "and 44 more that are not ready, and 240 that are\n", "60 nodes: the node is not ready (Kubelet stopped posting node status)",
			"and 40 more", "large-007: the node is not ready (PLEG is not healthy)",
		} {
			if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), strings.Join(strings.Fields(part), " ")) {
				t.Errorf("the text lacks %q:\n%s", part, text.String())
			}
		}
	})
}
