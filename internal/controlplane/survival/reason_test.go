package survival

import (
	"strings"
	"testing"
)

func TestRefusalSaysWhatIsMissingAndHowToMendIt(t *testing.T) {
	for _, c := range []struct {
		reason   string
		planes   int
		edit     edit
		loss     Loss
		why, fix string
	}{
		{"one member", 1, func(*Picture) {}, Loss{"a", Machine}, "it is the only member", ""},
		{"two members", 2, func(*Picture) {}, Loss{"a", Machine}, "2 of 2 voting members answer", "add a member"},
		{"a dead member", 3, dead("c"), Loss{"a", Machine}, "2 of 3 voting members answer", "bring back c"},
		{"a silent member", 3, silent(2), Loss{"a", Machine}, "c may still vote", "whether c is slow, or a firewall blocks"},
		{"the last server", 3, func(p *Picture) { p.Servers = p.Servers[:1] }, Loss{"a", APIServer}, "no other API server is ready", ""},
		{"servers without another member", 3, func(p *Picture) {
			p.Servers[0].Members, p.Servers[1].Members = []string{"c"}, []string{"c"}
		}, Loss{"c", Machine}, "the API server of a, b uses no other member", "--etcd-servers"},
		{"a stand-in that is down", 3, held(kubeVIP("a", Up), kubeVIP("b", Down)), Loss{"a", Machine}, "no other host can serve", "what serves it on b"},
		{"a holder of the user's", 3, held(kubeVIP("a", Up), Holder{State: Unsure}), Loss{"a", Machine}, "it is not known whether another host", ""},
	} {
		p := stacked(c.planes)
		c.edit(&p)
		v := p.Reconciled().Without(c.loss)
		fixes := strings.Join(v.Fixes, "\n")
		if !strings.Contains(v.Why, c.why) || !strings.Contains(fixes, c.fix) || (fixes == "") != (c.fix == "") {
			t.Errorf("%s: got %q with %q, want %q with %q", c.reason, v.Why, fixes, c.why, c.fix)
		}
	}
}
