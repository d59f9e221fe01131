package check

import (
	"net/netip"
	"strings"
	"testing"
)

func TestForwardingCountsAsItWasBefore(t *testing.T) {
	nodes := []string{"a", "b"}
	for address, works := range map[string]bool{"10.244.1.2": false, "fd00::2": true} {
		s, seen := mesh(nodes, nodes, func(Path) bool { return false })
		s.NotForwarding, s.Pods[1].Addresses = []string{"b"}, []netip.Addr{netip.MustParseAddr(address)}
		r := Judge(s, seen)
		if r.Works != works || !works && (r.Problems[0].Nodes[0] != "b" || !strings.Contains(r.Problems[0].Why, "ip_forward")) {
			t.Errorf("with a pod at %s: %+v", address, r.Problems)
		}
	}
}

func TestDeadWebhookIsTheCause(t *testing.T) {
	const refusal = `Internal error occurred: failed calling webhook "guard.example.com": failed to call webhook: no endpoints`
	s := Setup{Nodes: []string{"a"}}
	s.Paths = []Path{Path{Kind: PodStart, From: "a"}.with(Broken, refusal), Path{Kind: Scheduling}.with(Broken, refusal)}
	s.Causes = webhookCauses(s.Paths)
	r := Judge(s, nil)
	if len(r.Problems) != 2 {
		t.Fatalf("%+v", r.Problems)
	}
	for _, p := range r.Problems {
		if len(p.Causes) != 1 || !strings.Contains(p.Causes[0], `"guard.example.com"`) || len(p.Fix) != 1 ||
			!strings.Contains(p.Fix.Texts()[0], "webhook") {
			t.Errorf("%+v", p)
		}
	}
}
