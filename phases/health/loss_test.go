package health

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/survival"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

func threeReadyNodes() *Status {
	return &Status{Report: &Report{Node: "a", Nodes: Nodes{Items: []Node{{Name: "a", Ready: true}, {Name: "b", Ready: true}, {Name: "c", Ready: true}}}}}
}

func TestPredict(t *testing.T) {
	type exposures = map[string]nodeinfo.Exposure
	everywhere := exposures{"a": {DNSPods: 1}, "b": {DNSPods: 1}, "c": {DNSPods: 1}}
	for want, c := range map[string]struct {
		exposures
		preferred bool
		needed    []NeededHost
	}{
		"each workload keeps a pod":          {exposures: everywhere, preferred: true},
		"a, b, c: some DNS lookups fail":     {exposures: everywhere},
		"a, b: some DNS lookups fail":        {exposures: exposures{"a": {DNSPods: 1}, "b": {DNSPods: 1}}, preferred: true},
		"b: DNS stops; no pod is left of db": {exposures: exposures{"b": {DNSPods: 2, Workloads: []string{"db"}}}},
		"c: the API stops":                   {everywhere, true, []NeededHost{{Host: "c", Verdict: survival.Verdict{Answer: survival.No}}}},
	} {
		s := threeReadyNodes()
		s.NodeDNS, s.Needed = &nodeinfo.NodeDNS{Preferred: c.preferred}, c.needed
		s.Predict(c.exposures)
		var text strings.Builder
		if s.losses(report.To(&text)); !strings.Contains(text.String(), want) || len(s.Findings) > 0 {
			t.Errorf("want %q and no finding, got:\n%s", want, &text)
		}
	}
}

func TestAHostThatIsDownGetsNoCommand(t *testing.T) {
	s := threeReadyNodes()
	there := nodeinfo.Here.Run("see why", "journalctl -u kubelet")
	there.Place, there.Host = nodeinfo.OnHost, "b"
	s.Findings, s.Needed = []phases.Finding{phases.Finding{What: "b is not ready"}.With(there)}, []NeededHost{{Host: "a"}, {Host: "c"}}
	s.MarkDown("b", nodeinfo.Exposure{Held: []string{"shop/db-0"}})
	var out strings.Builder
	if err := s.Text(&out); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	for _, want := range []string{"none of these may fail now: a, c", "shop/db-0", "kubectl taint node b node.kubernetes.io/out-of-service"} {
		if !strings.HasPrefix(text, "b does not answer.") || !strings.Contains(text, want) || strings.Contains(text, "journalctl") {
			t.Errorf("want %q, and no command for b:\n%s", want, text)
		}
	}
}
