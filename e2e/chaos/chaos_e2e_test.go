//go:build linux && e2e

package main

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
)

// shortRun returns the faults of the short run: a fault during init, and then
// faults of two seeds. Recovery from an outage takes minutes, so only make chaos has that. It also
// has the faults around the local balancer, some of which TestAgent has, too.
func shortRun(t *testing.T) []fault {
	var list []fault
	short := slices.DeleteFunc(kinds(), func(k kind) bool {
		return slices.ContainsFunc(slices.Concat(outageKinds(), agentKinds(), repairKinds()), func(other kind) bool { return other.name == k.name })
	})
	for _, part := range []struct {
		seed        uint64
		from, count int
	}{{1, 1, 8}, {2, 2, 6}} {
		faults, err := plan(part.seed, part.from, part.count, short)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, faults...)
	}
	return list
}

// TestChaos is a short version of "make chaos".
func TestChaos(t *testing.T) {
	list := shortRun(t)
	ctx, cancel := context.WithTimeout(t.Context(), budget.Time(8*time.Minute))
	defer cancel()
	o := options{lab: "chaos", hactl: "../../bin/hactl", log: "../../logs/chaos-test.jsonl", logsDir: "../../logs/TestChaos"}
	o.slack = budget.Time(maxGap) - maxGap
	r, err := runSession(ctx, o, list, func(record) error { return nil })
	t.Logf("%d writes, %d reads, %.0f s\n%s", r.Writes, r.Reads, r.Took.Seconds(), r.table())
	if err != nil {
		t.Error(err)
	}
	if err := r.verdict(); err != nil {
		t.Error(err)
	}
	if len(r.Results) != len(list) {
		t.Errorf("%d of %d faults happened", len(r.Results), len(list))
	}
}
