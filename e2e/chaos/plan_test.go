//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/build"
)

func TestPlanRepeats(t *testing.T) {
	whole, err := plan(7, 1, 60, kinds())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, reason string
		seed         uint64
		from, count  int
		want         []fault
		same         bool
	}{
		{"Again", "the same seed gives the same plan", 7, 1, 60, whole, true},
		{"FromTheMiddle", "a fault does not depend on the faults before it", 7, 31, 5, whole[30:35], true},
		{"AnotherSeed", "another seed gives another plan", 8, 1, 60, whole, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := plan(c.seed, c.from, c.count, kinds())
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, got); (diff == "") != c.same {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}

// TestPlanIsWithinTheKinds checks many faults: each has parameters that its kind
// allows, all kinds and variants occur, and each epoch begins with a fault
// during init.
func TestPlanIsWithinTheKinds(t *testing.T) {
	all := kinds()
	list, err := plan(1, 1, 5000, all)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, f := range list {
		k, err := kindByName(all, f.Kind)
		if err != nil {
			t.Fatal(err)
		}
		seen[f.Kind+f.Variant]++
		switch {
		case k.first != (f.Number%epoch == 1):
			t.Errorf("fault %d is %s", f.Number, f)
		case !slices.Contains(k.nodes, f.Node):
			t.Errorf("%s must not happen on %s", f.Kind, f.Node)
		case len(k.variants) > 0 && !slices.Contains(k.variants, f.Variant):
			t.Errorf("%s has no variant %q", f.Kind, f.Variant)
		case f.Held < k.least || f.Held > max(k.least, k.most):
			t.Errorf("%s lasts %s", f, f.Held)
		case f.Moment < 0 || f.Moment >= 1:
			t.Errorf("%s has moment %v", f, f.Moment)
		}
	}
	for _, k := range all {
		for _, v := range append(slices.Clone(k.variants), []string{""}[:max(0, 1-len(k.variants))]...) {
			if seen[k.name+v] == 0 {
				t.Errorf("%s %s never occurs", k.name, v)
			}
		}
	}
}

// TestSlowKinds checks that --slow adds each kind once, and that the printed command repeats it.
func TestSlowKinds(t *testing.T) {
	o := options{seed: 7, from: 1, faults: 30, slow: true}
	list, err := o.plan()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range list[o.faults:] {
		names = append(names, f.Kind)
		again, err := options{seed: f.Seed, from: f.Number, faults: 1, only: f.Kind}.plan()
		if err != nil || !slices.Equal(again, []fault{f}) {
			t.Errorf("%s alone is %v, %v", f, again, err)
		}
		if command := o.repeatCommand(f); !strings.HasSuffix(command, `--only "`+f.Kind+`"`) {
			t.Errorf("%s does not repeat %s", command, f)
		}
	}
	if got := strings.Join(names, ","); got != lifeNames() {
		t.Errorf("the slow faults are %s, want %s", got, lifeNames())
	}
}

func TestEachFaultGetsItsLab(t *testing.T) {
	bare, upgrade, rollback := fault{Kind: "orchestrator killed"}, fault{Kind: upgradeKilled}, fault{Kind: rollbackKilled}
	plain, keys := fault{Kind: "cut off"}, fault{Kind: "CA rotation killed"}
	got := byLab([]fault{bare, upgrade, plain, rollback, keys})
	if diff := cmp.Diff([][]fault{{plain, keys}, {upgrade, rollback}, {bare}}, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if o := labFor(bare).layout(); !o.Bare || o.From != build.Current {
		t.Errorf("the lab for %s is %+v", bare.Kind, o)
	}
	if o := labFor(upgrade).layout(); o.Bare || o.From != build.PatchBefore {
		t.Errorf("the lab for %s is %+v", upgrade.Kind, o)
	}
}

func TestDrawFaultNeedsAKind(t *testing.T) {
	never := []kind{{name: "never", weight: 1, first: true, nodes: planes}}
	if _, err := drawFault(1, 2, never); err == nil {
		t.Error("a kind for init was drawn for an existing cluster")
	}
	if _, err := kindByName(never, "other"); err == nil {
		t.Error("an unknown kind was found")
	}
}

func TestGapLimit(t *testing.T) {
	for _, c := range []struct {
		name, reason string
		f            fault
		want         time.Duration
	}{
		{"OneOfThree", "two members and the load balancer are up", fault{Node: "cp-1", Variant: atRest}, maxGap},
		{"TheOnlyBalancer", "the API cannot be reached without it", fault{Node: balancer, Variant: atRest}, 0},
		{"All", "nobody can answer", fault{Kind: allOff, Node: "cp-1", Variant: atRest}, 0},
		{"OneOfTwo", "the third member does not vote yet", fault{Node: "cp-1", Variant: whileAnotherJoins}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := gapLimit(c.f); got != c.want {
				t.Errorf("%s: got %s, want %s", c.reason, got, c.want)
			}
		})
	}
}
