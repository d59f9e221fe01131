package main

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestPartsHaveEachShardOnce(t *testing.T) {
	t.Chdir("../../..")
	shards, shardsErr := readShards()
	passes, passesErr := readPasses()
	if err := errors.Join(shardsErr, passesErr); err != nil {
		t.Fatal(err)
	}
	runs := map[string]int{}
	var times []time.Duration
	var longest time.Duration
	for _, part := range divide(shards, passes, 8) {
		var sum time.Duration
		for _, s := range part {
			runs[s.name]++
			sum += s.expectedTime(passes)
			longest = max(longest, s.expectedTime(passes))
		}
		times = append(times, sum)
	}
	for _, s := range shards {
		if runs[s.name] > 1 || (runs[s.name] == 0) != (s.tier == onDemand) {
			t.Errorf("shard %s %s is in %d parts", s.name, s.tier, runs[s.name])
		}
	}
	if slices.Max(times)-slices.Min(times) > longest {
		t.Errorf("the parts differ by more than a shard: %v", times)
	}
}

func TestPartsStayTheSameWhileTheyRun(t *testing.T) {
	_, goLog := commitShards(t, "a ./e2e TestA\nb ./e2e TestB\nc ./e2e TestC ~4m\nd ./e2e TestD +on-demand\ne ./e2e TestE +release\n",
		"a 9m0s 0000000\nb 5m0s 0000000\nc 1h0m0s 0000000\ne 1m0s 0000000\n")
	for _, step := range []struct {
		part, passing, want string
		onlyFailed, fails   bool
	}{
		{part: "1/2", passing: "TestA TestE", want: "TestA TestE"},
		{part: "2/2", passing: "TestC", want: "TestB TestC", fails: true},
		{part: "2/2", passing: "TestB", want: "TestB", onlyFailed: true},
		{part: "1/2", passing: "TestE", want: "TestA TestE", fails: true},
		{part: "1/2", want: "TestA", onlyFailed: true, fails: true},
		{part: "3/2", fails: true},
		{part: "0/2", fails: true},
		{part: "1/2x", fails: true},
	} {
		t.Setenv("PASSING", step.passing)
		err := soakPart(step.part, step.onlyFailed)
		if got := ran(t, goLog); got != step.want || (err != nil) != step.fails {
			t.Fatalf("%+v: %q ran: %v", step, got, err)
		}
	}
}
