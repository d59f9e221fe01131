package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// candidate is a repository with two shards for the release check, and one that is not for it.
type candidate struct {
	*testing.T
	first, goLog string
}

func newCandidate(t *testing.T) candidate {
	first, goLog := commitShards(t, "a ./e2e TestA TestB +release\nother ./e2e TestO\nc ./e2e TestC +release\n", "")
	return candidate{t, first, goLog}
}

const wholeRound = "race TestA|TestB TestC"

// check runs the release check while some tests pass, and wants it to run some.
func (c candidate) check(passing, want string, only ...string) error {
	c.Helper()
	c.Setenv("PASSING", passing)
	err := checkRelease(only)
	if got := ran(c.T, c.goLog); got != want {
		c.Fatalf("%q ran, want %q: %v", got, want, err)
	}
	return err
}

// records wants a verdict, and attempts as "STEP OUTCOME".
func (c candidate) records(verdict, want string) {
	c.Helper()
	entries, err := readRecord()
	var attempts []string
	for _, e := range entries {
		attempts = append(attempts, fmt.Sprint(e.step, " ", e.outcome))
	}
	if text := read(c.T, recordFile); err != nil || strings.Join(attempts, ", ") != want || !strings.Contains(text, verdict) {
		c.Errorf("want %q and %s: %v\n%s", verdict, want, err, text)
	}
}

func TestReleaseCheckFinishesItsRoundAndContinues(t *testing.T) {
	c := newCandidate(t)
	t.Setenv("RACES", "1")
	if c.check("TestA TestC", wholeRound) == nil {
		t.Error("a check with failures succeeds")
	}
	c.records("have not passed: race a.", "race failed, a failed, c passed")
	fix := commitFile(t, "e2e/b_test.go")
	t.Setenv("RACES", "0")
	for _, want := range []string{"race TestB", ""} {
		if err := c.check("TestB", want); err != nil {
			t.Error(err)
		}
	}
	c.records("commit "+c.first+" has passed all 3 steps, in 5 attempts", "race failed, a failed, c passed, race passed, a passed")
	if passes, err := readPasses(); err != nil || len(passes) != 2 || passes["a"].commit != fix || passes["c"].commit != c.first {
		t.Errorf("the passes are %v: %v", passes, err)
	}
}

func TestAnotherProductBeginsANewRound(t *testing.T) {
	c := newCandidate(t)
	_ = c.check("TestA TestB", wholeRound) // it fails
	fix := commitFile(t, "app/init.go")
	if err := c.check("TestC", "TestC", "c"); err != nil {
		t.Error(err)
	}
	const attempts = "c passed" // those of the earlier round are gone
	c.records("No single commit has passed since "+fix+". With its code, these steps have not passed: race a.", attempts)
	if err := c.check("TestA TestB", "race TestA|TestB"); err != nil {
		t.Error(err)
	}
	c.records("commit "+fix+" has passed all 3 steps, in 3 attempts", attempts+", race passed, a passed")
}

func TestAnInterruptedAttemptIsRecorded(t *testing.T) {
	c := newCandidate(t)
	t.Setenv("DURING", `[ -e logs/killed ] || cp `+recordFile+` logs/killed`)
	_ = c.check("", wholeRound) // it fails
	if err := os.Rename("logs/killed", recordFile); err != nil {
		t.Fatal(err)
	}
	c.records("have not passed: a c.", "race passed, a interrupted")
	if err := c.check("TestA TestB TestC", "TestA|TestB TestC"); err != nil {
		t.Error(err)
	}
	c.records("in 4 attempts", "race passed, a interrupted, a passed, c passed")
}

func TestAChangeDuringTheCheck(t *testing.T) {
	t.Run("Product", func(t *testing.T) {
		c := newCandidate(t)
		t.Setenv("DURING", "echo >>main.go")
		if c.check("TestA TestB TestC", "race TestA|TestB") == nil {
			t.Error("it succeeds")
		}
		c.records("have not passed: a c.", "race passed, a interrupted")
	})
	t.Run("Page", func(t *testing.T) {
		c := newCandidate(t)
		t.Setenv("DURING", "echo >>README.md; echo >>picture.svg")
		err := c.check("TestA TestB TestC", wholeRound)
		if text := read(t, recordFile); err != nil || strings.Count(text, c.first+"+") != 1 {
			t.Errorf("want one attempt with changes: %v\n%s", err, text)
		}
	})
}

func TestReleaseCheckRefuses(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T) (only []string){
		"UncommittedProduct": func(t *testing.T) []string { write(t, "app/new.go", ""); return nil },
		"ShortenedTests":     func(t *testing.T) []string { t.Setenv("HACTL_DAMAGES", "1"); return nil },
		"DamagedRecord":      func(t *testing.T) []string { write(t, recordFile, "2027-01-01T12:00Z 0000000 a pas"); return nil },
		"OtherShard":         func(*testing.T) []string { return []string{"other"} },
	} {
		t.Run(name, func(t *testing.T) {
			if newCandidate(t).check("TestA TestB TestC", "", prepare(t)...) == nil {
				t.Error("it succeeds")
			}
		})
	}
}

func TestANewTestOfAShardMustPassToo(t *testing.T) {
	c := newCandidate(t)
	if err := c.check("TestA TestB TestC", wholeRound); err != nil {
		t.Fatal(err)
	}
	write(t, shardsFile, "a ./e2e TestA TestB TestNew +release\n")
	if c.check("", "TestNew") == nil {
		t.Error("it succeeds")
	}
	c.records("have not passed: a.", "race passed, a passed, c passed, a failed")
}
