package health

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

func threeReadyNodes() *Status {
	r := &Report{Node: "a", EndpointAddresses: []survival.Address{{Address: "10.0.0.100", Holders: []survival.Holder{{State: survival.Up}}}}}
	r.APIServers.Items = []APIServer{{URL: "https://api.example.com:6443", State: OK}}
	for _, name := range []string{"a", "b", "c"} {
		r.Nodes.Items = append(r.Nodes.Items, Node{Name: name, Ready: true})
		r.APIServers.Items = append(r.APIServers.Items, APIServer{Name: name, State: OK})
	}
	return &Status{Report: r}
}

func TestPredict(t *testing.T) {
	type exposures = map[string]nodeinfo.Exposure
	everywhere := exposures{"a": {DNSPods: 1}, "b": {DNSPods: 1}, "c": {DNSPods: 1}}
	for want, c := range map[string]struct {
		exposures
		preferred bool
		needed    []NeededHost
	}{
		"the API and DNS keep working":       {exposures: everywhere, preferred: true},
		"the API keeps working, and":         {exposures: exposures{"a": {DNSPods: 1}, "b": {DNSPods: 1}, "c": {DNSPods: 1, OtherProxy: true}}, preferred: true},
		"API keeps working, and each":        {preferred: true}, // no DNS pod is known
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
	there := faults.Here.Run("see why", "journalctl -u kubelet")
	there.Place, there.Host = faults.OnHost, "b"
	s.Findings, s.Needed = []faults.Finding{faults.Finding{What: "b is not ready"}.With(there)}, []NeededHost{{Host: "a"}, {Host: "c"}}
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

func TestACordonedNodeWithoutPodsNeedsNoDNS(t *testing.T) {
	for pods, want := range []string{"the API and DNS keep working", "some DNS lookups fail"} {
		s := threeReadyNodes()
		s.NodeDNS = &nodeinfo.NodeDNS{Preferred: true}
		s.Nodes.Items[2].Cordoned = true
		s.Predict(map[string]nodeinfo.Exposure{"a": {DNSPods: 1}, "b": {DNSPods: 1}, "c": {ReadyPods: pods}})
		if text := textOf(t, s); !strings.Contains(text, want) {
			t.Errorf("with %d pods, want %q:\n%s", pods, want, text)
		}
	}
}
