package survival

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// stacked returns control planes a, b, c and so on that work, behind a load balancer of the user's. a leads.
func stacked(n int) Picture {
	p := Picture{Addresses: []Address{{Address: "lb", Holders: []Holder{{State: Up}}}}}
	names := []string{"a", "b", "c", "d", "e"}[:n]
	for i, name := range names {
		peers := slices.Delete(slices.Clone(names), i, i+1)
		p.Members = append(p.Members, Member{Name: name, Host: name, Cluster: "1", State: Up, Leader: i == 0, Peers: peers})
		p.Servers = append(p.Servers, Server{Host: name, State: Up, Members: []string{name}})
	}
	return p
}

type edit func(*Picture)

func cut(a, b string) edit {
	return func(p *Picture) {
		for i, m := range p.Members {
			isOtherEnd := func(peer string) bool { return m.Name == a && peer == b || m.Name == b && peer == a }
			p.Members[i].Peers = slices.DeleteFunc(m.Peers, isOtherEnd)
		}
	}
}

func dead(host string) edit {
	return func(p *Picture) {
		*p = p.After(Loss{host, Machine})
		for _, m := range p.Members {
			cut(host, m.Name)(p)
		}
	}
}

// silent is a member that has answered only some of the questions.
func silent(i int) edit {
	return func(p *Picture) {
		p.Members[i] = Member{Name: p.Members[i].Name, Host: p.Members[i].Host, State: Unsure}
	}
}

func held(holders ...Holder) edit {
	return func(p *Picture) { p.Addresses = []Address{{Address: "10.0.0.100", Holders: holders}} }
}

func kubeVIP(host string, s State) Holder {
	return Holder{Host: host, State: s, Servers: []string{host}}
}

func noAPI(p *Picture) {
	for i := range p.Servers {
		p.Servers[i].State = Down
		p.Members[i].Leader = false
	}
}

func TestWithout(t *testing.T) {
	const removed = Machine | Membership
	for _, c := range []struct {
		reason string
		planes int
		edits  []edit
		loss   Loss
		want   string
	}{
		{"one of three may go", 3, nil, Loss{"a", Machine}, "yes "},
		{"a host outside the picture", 1, nil, Loss{"worker", Machine}, "yes "},
		{"the only one", 1, nil, Loss{"a", Machine}, "no quorum"},
		{"the only one cannot be removed", 1, nil, Loss{"a", removed}, "no quorum"},
		{"one of two cannot pause", 2, nil, Loss{"b", Machine}, "no quorum"},
		{"but can leave", 2, nil, Loss{"b", removed}, "yes "},
		{"a second of three", 3, []edit{dead("c")}, Loss{"b", Machine}, "no quorum"},
		{"nor can it leave", 3, []edit{dead("c")}, Loss{"b", removed}, "no quorum"},
		{"the dead one can", 3, []edit{dead("c")}, Loss{"c", removed}, "yes "},
		{"an API server does not vote", 3, []edit{dead("c")}, Loss{"b", APIServer}, "yes "},
		{"a second of five", 5, []edit{dead("c")}, Loss{"b", Machine}, "yes "},
		{"the one that both others reach", 3, []edit{cut("b", "c")}, Loss{"a", Machine}, "no quorum"},
		{"nor can that one leave", 3, []edit{cut("b", "c")}, Loss{"a", removed}, "no quorum"},
		{"an end of the broken link", 3, []edit{cut("b", "c")}, Loss{"b", Machine}, "yes "},
		{"a link that one side reports works", 3, []edit{func(p *Picture) { p.Members[1].Peers = []string{"a"} }}, Loss{"a", Machine}, "yes "},
		{"a silent member may vote, or not", 3, []edit{silent(2)}, Loss{"b", Machine}, "unknown quorum"},
		{"slow is not dead", 3, []edit{dead("c"), silent(1), noAPI}, Loss{"a", Machine}, "no quorum"},
		{"a leader proves a quorum", 3, []edit{dead("b"), dead("c")}, Loss{"a", Machine}, "unknown quorum"},
		{"so does a follower", 3, []edit{dead("b"), dead("c"), noAPI, func(p *Picture) { p.Members[0].Led = true }}, Loss{"a", Machine}, "unknown quorum"},
		{"a confirmed lack of a quorum", 3, []edit{dead("b"), dead("c"), noAPI}, Loss{"a", Machine}, "yes "},
		{"two clusters", 3, []edit{func(p *Picture) { p.Members[0].Cluster = "2" }}, Loss{"b", Machine}, "unknown quorum"},
		{"etcd has not answered", 1, []edit{func(p *Picture) { p.Unlisted = "timeout" }}, Loss{"a", Machine}, "unknown quorum"},
		{"the last API server", 3, []edit{func(p *Picture) { p.Servers = p.Servers[:1] }}, Loss{"a", APIServer}, "no api-server"},
		{"the member that all servers use", 3, []edit{func(p *Picture) {
			p.Servers[0].Members = []string{"c"}
			p.Servers[1].Members = []string{"c"}
		}}, Loss{"c", Machine}, "no api-server"},
		{"a server that works under only some leaders", 3, []edit{cut("b", "c"), func(p *Picture) {
			p.Members[0].Leader = false
			p.Servers = p.Servers[:2]
		}}, Loss{"a", APIServer}, "unknown api-server"},
		{"the last kube-vip", 3, []edit{held(kubeVIP("a", Up), kubeVIP("b", Down))}, Loss{"a", APIServer}, "no endpoint"},
		{"another kube-vip", 3, []edit{held(kubeVIP("a", Up), kubeVIP("b", Up))}, Loss{"a", removed}, "yes "},
		{"a kube-vip whose server is not ready", 3, []edit{
			held(kubeVIP("a", Up), kubeVIP("b", Up)), func(p *Picture) { p.Servers[1].State = Unsure },
		}, Loss{"a", APIServer}, "no endpoint"},
		{"the last Keepalived", 3, []edit{held(Holder{Host: "a", State: Up})}, Loss{"a", Machine}, "no endpoint"},
		{"its HAProxy has other servers", 3, []edit{held(Holder{Host: "a", State: Up})}, Loss{"a", APIServer}, "yes "},
		{"a holder of the user's", 3, []edit{held(Holder{Host: "a", State: Up}, Holder{State: Unsure})}, Loss{"a", Machine}, "unknown endpoint"},
		{"an endpoint that is dead already", 3, []edit{held(kubeVIP("b", Down))}, Loss{"a", Machine}, "yes "},
	} {
		p := stacked(c.planes)
		for _, edit := range c.edits {
			edit(&p)
		}
		v := p.Reconciled().Without(c.loss)
		if got := fmt.Sprint(v.Answer, " ", v.Need); got != c.want || (v.Why == "") != (v.Answer == Yes) {
			t.Errorf("%s: %s (%s), want %s", c.reason, got, v.Why, c.want)
		}
		if want := v.Answer != Yes && c.want != "unknown endpoint"; v.Refuses() != want {
			t.Errorf("%s: refuses is %t", c.reason, !want)
		}
	}
}

func TestTolerance(t *testing.T) {
	for _, c := range []struct {
		planes int
		edits  []edit
		want   int
	}{
		{1, nil, 0}, {2, nil, 0}, {3, nil, 1}, {4, nil, 1}, {5, nil, 2},
		{3, []edit{dead("c")}, 0},
		{3, []edit{silent(2)}, 0},
		{3, []edit{cut("b", "c")}, 0},
		{5, []edit{cut("b", "c")}, 2},
		{5, []edit{cut("b", "c"), cut("b", "d")}, 1},
	} {
		p := stacked(c.planes)
		for _, edit := range c.edits {
			edit(&p)
		}
		if got := p.Reconciled().Tolerance(); got != c.want {
			t.Errorf("%+v tolerates %d, want %d", p.Members, got, c.want)
		}
	}
}

func TestReasonNamesTheLink(t *testing.T) {
	p := stacked(3)
	cut("c", "b")(&p)
	want := Verdict{
		Answer: No, Need: Quorum, Why: "3 of 3 voting members answer, but b and c cannot reach each other",
		Fixes: []string{"open etcd's peer port, usually 2380, between b and c, in both directions"},
	}
	if diff := cmp.Diff(want, p.Without(Loss{"a", Machine})); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
