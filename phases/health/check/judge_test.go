package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// mesh returns a cluster in which each of the probing nodes tries all others.
func mesh(nodes, probing []string, broken func(Path) bool) (Setup, map[string]Observation) {
	s, seen := Setup{Nodes: nodes}, map[string]Observation{}
	for _, n := range nodes {
		s.Pods, s.Paths = append(s.Pods, Target{Node: n}), append(s.Paths, Path{Kind: PodStart, From: n, State: Works})
	}
	for _, from := range probing {
		paths := []Path{{Kind: Endpoint}, {Kind: Service}, {Kind: PodToAPI}, {Kind: DNS}}
		for _, to := range nodes {
			if to != from {
				paths = append(paths, Path{Kind: PodToPod, To: to}, Path{Kind: FullSize, To: to})
			}
		}
		for i := range paths {
			if paths[i].From, paths[i].State = from, Works; broken(paths[i]) {
				paths[i].State = Broken
			}
		}
		seen[from] = Observation{Paths: paths}
	}
	return s, seen
}

func touches(node string) func(Path) bool {
	return func(p Path) bool { return p.To != "" && (p.From == node || p.To == node) }
}

func whats(r *Result) (list []string) {
	for _, p := range r.Problems {
		list = append(list, p.Nodes[0]+": "+p.What)
	}
	return list
}

func TestBlame(t *testing.T) {
	all := []string{"a", "b", "c", "d"}
	for name, c := range map[string]struct {
		probing []string
		broken  func(Path) bool
		want    []string
	}{
		"Healthy":     {all, func(Path) bool { return false }, nil},
		"OneNode":     {all, touches("c"), []string{"c: pods on c do not reach pods on a, b, d, in both directions"}},
		"SeenFromOne": {all[:1], touches("c"), []string{"c: pods on a do not reach pods on c"}},
		"TheProber":   {all[:1], touches("a"), []string{"a: pods on a do not reach pods on b, c, d"}},
		"OnlyInbound": {all, func(p Path) bool { return p.To == "b" }, []string{"b: pods on a, c, d do not reach pods on b"}},
		"OnlyLarge": {
			all, func(p Path) bool { return p.Kind == FullSize && p.To == "d" },
			[]string{"d: full-size packets are lost between pods on a, b, c and pods on d"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := Judge(mesh(all, c.probing, c.broken))
			if diff := cmp.Diff(c.want, whats(r)); diff != "" || r.Works != (c.want == nil) {
				t.Errorf("works: %t (-want +got):\n%s", r.Works, diff)
			}
		})
	}
}

func TestUntriedPathsAreNotWorking(t *testing.T) {
	r := Judge(mesh([]string{"a", "b"}, []string{"a"}, func(Path) bool { return false }))
	var text strings.Builder
	if err := r.Text(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"not checked: endpoint, service, pod-to-api, dns for b", "All that was checked works"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in:\n%s", want, &text)
		}
	}
}

func TestPolicyPreventsTheCheck(t *testing.T) {
	s, seen := mesh([]string{"a", "b"}, []string{"a"}, touches("b"))
	s.Isolated = "shop/deny-all"
	r := Judge(s, seen)
	if r.Works || r.Err("") != nil || !strings.Contains(r.Problems[0].Why, "shop/deny-all") {
		t.Errorf("want neither success nor a broken path, got %+v", r.Problems)
	}
}

func TestNodeSpeaksOnlyForItself(t *testing.T) {
	s, seen := mesh([]string{"a", "b"}, []string{"a"}, func(p Path) bool { return p.Kind == DNS })
	seen["b"] = Observation{Paths: []Path{
		{Kind: DNS, From: "a", State: Works}, {Kind: "other", State: Broken}, {Kind: PodToPod, To: "\x1b[2J", State: Broken}, {Kind: DNS, State: "fine"},
	}}
	if diff := cmp.Diff([]string{"a: pods on a resolve no names"}, whats(Judge(s, seen))); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestDefiniteCausesHideVagueOnes(t *testing.T) {
	s, seen := mesh([]string{"a", "b", "c"}, []string{"a", "b", "c"}, touches("b"))
	s.Causes = []Cause{
		{Node: "b", Breaks: podTraffic(), What: "ufw is active", Vague: true},
		{Node: "b", Breaks: podTraffic(), What: "it does not forward"},
		{Node: "b", Breaks: []Kind{Kubelet}, What: "another path's"},
		{Node: "a", Breaks: podTraffic(), What: "another node's"},
	}
	if diff := cmp.Diff([]string{"b: it does not forward"}, Judge(s, seen).Problems[0].Causes); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestNoFixWithoutACause(t *testing.T) {
	for name, c := range map[string]struct {
		cause        Cause
		want, absent string
	}{
		"Vague": {Cause{What: "ufw is active", Fix: say("open a port"), Vague: true},
			"cause  not known\n  seen   b: ufw is active\n  works  on b: ", "open a port"},
		"Symptom": {Cause{What: "flannel fails", Fix: say("read its log"), Symptom: true}, "look   b: read its log", "  fix  "},
		"Proven":  {Cause{What: "it does not forward", Fix: say("turn it on")}, "fix    b: turn it on", "not known"},
	} {
		s, seen := mesh([]string{"a", "b", "c"}, []string{"a", "b", "c"}, touches("b"))
		c.cause.Node, c.cause.Breaks = "b", podTraffic()
		s.Causes = []Cause{c.cause}
		var text strings.Builder
		err := Judge(s, seen).Text(&text)
		if got := text.String(); err != nil || !strings.Contains(got, c.want) || strings.Contains(got, c.absent) || !strings.Contains(got, "not tried: names") {
			t.Errorf("%s: %v:\n%s", name, err, got)
		}
	}
}

func TestSince(t *testing.T) {
	old, all := []string{"a", "b", "c"}, []string{"a", "b", "c", "new"}
	noDNS := func(p Path) bool { return p.Kind == DNS }
	for name, c := range map[string]struct {
		before, after func(Path) bool
		fresh         bool
	}{
		"SameNode":        {touches("b"), touches("b"), false},
		"WholeCluster":    {noDNS, noDNS, false},
		"AnotherNode":     {touches("b"), touches("new"), true},
		"AnotherKind":     {touches("b"), noDNS, true},
		"SpreadToNewNode": {func(p Path) bool { return noDNS(p) && p.From == "b" }, noDNS, true},
	} {
		r := Judge(mesh(all, all, c.after)).Since(Judge(mesh(old, old, c.before)))
		if r.Works == c.fresh {
			t.Errorf("%s: the new problems are %q", name, whats(r))
		}
	}
}

func TestEachNodeOfManyIsTried(t *testing.T) {
	var s Setup
	for i := range 100 {
		s.Pods = append(s.Pods, Target{Node: fmt.Sprint("n", i)})
	}
	tried := map[string]int{}
	for _, p := range s.Pods {
		for _, target := range s.For(p.Node, "n7").Pods {
			if target.Node != p.Node {
				tried[target.Node]++
			}
		}
	}
	for _, p := range s.Pods {
		if n := tried[p.Node]; n < neighbors || n > neighbors+1 && p.Node != "n7" {
			t.Errorf("%d nodes try %s", n, p.Node)
		}
	}
}

func TestSlowIsNotBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		after := func(d time.Duration) attempt {
			return attempt{Path{Kind: DNS}, func(ctx context.Context) error {
				select {
				case <-time.After(d):
					return nil
				case <-ctx.Done():
					return errors.New("no answer")
				}
			}}
		}
		began := time.Now()
		var states []State
		for _, p := range tryAll(t.Context(), 30*time.Second, []attempt{after(0), after(6 * time.Second), after(time.Hour)}) {
			states = append(states, p.State)
		}
		if took := time.Since(began); !slices.Equal(states, []State{Works, Works, Broken}) || took > time.Minute {
			t.Errorf("%s after %s", states, took)
		}
	})
}

func TestBrokenPeerFailsNoJoin(t *testing.T) {
	for _, c := range []struct {
		nodes  []string
		broken string
		fails  bool
	}{
		{[]string{"new", "a", "b"}, "a", false},
		{[]string{"new", "a", "b"}, "new", true},
		{[]string{"new", "a"}, "a", true}, // nothing shows which of the two it is
	} {
		s, seen := mesh(c.nodes, c.nodes[:1], touches(c.broken))
		s.Nodes = c.nodes[:1]
		if err := Judge(s, seen).Blaming("new").Err("it fails"); (err != nil) != c.fails {
			t.Errorf("%s broken among %s: %v", c.broken, c.nodes, err)
		}
	}
}
