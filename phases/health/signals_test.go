package health

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestCordonsAndUnreadyWorkloadsAreCountedInTheFirstLine(t *testing.T) {
	s := threeReadyNodes()
	s.Healthy = true
	s.NodeDNS = &nodeinfo.NodeDNS{Preferred: true}
	s.Nodes.Items[1].Cordoned = true
	s.Nodes.Items[2].Cordoned = true
	s.Nodes.Items[2].Drained = true
	s.adviseOfCordons()
	s.AddUnready([]nodeinfo.UnreadyWorkload{
		{Workload: "Deployment shop/a", Why: "no node takes a-1: 0/3 nodes\nneeds attention:"},
		{Workload: "Deployment shop/b"}, {Workload: "Deployment shop/c"}, {Workload: "Deployment shop/d"},
	})
	s.Predict(map[string]nodeinfo.Exposure{})
	var out strings.Builder
	if err := s.Text(&out); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	for _, want := range []string{
		"Nothing needs attention. Note that 1 node is cordoned, and 4 workloads have no ready pod.\n", "kubectl uncordon b",
		"Deployment shop/a has no ready pod: no node takes a-1", "1 more workload has no ready pod", "that has a ready pod keeps one",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
	for _, unwanted := range []string{"each workload keeps a pod", "\nneeds attention:", "shop/d"} {
		if strings.Contains(text, unwanted) {
			t.Errorf("%q is in:\n%s", unwanted, text)
		}
	}
	if s.Code() != 0 {
		t.Errorf("exit code %d", s.Code())
	}
}
