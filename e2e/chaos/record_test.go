//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// savedRecord returns the options that continue the example record.
func savedRecord(t *testing.T) options {
	t.Helper()
	dir := t.TempDir()
	o := options{seed: 5, from: 2, hactl: filepath.Join(dir, "hactl"), raw: filepath.Join(dir, "chaos.json")}
	if err := os.WriteFile(o.hactl, []byte("one build"), 0o600); err != nil {
		t.Fatal(err)
	}
	empty, err := o.openRecord()
	if err != nil {
		t.Fatal(err)
	}
	if err := empty.with(exampleRecord()).save(o.raw); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestContinuedRunKeepsFirstAttempts(t *testing.T) {
	r, err := savedRecord(t).openRecord()
	if err != nil {
		t.Fatal(err)
	}
	first := exampleRecord()
	passed, failed, next := first.Results[1].fault, first.Results[3].fault, fault{Seed: 5, Number: 5, Kind: "cut off"}
	if got := r.lacks([]fault{passed, failed, next}); !slices.Equal(got, []fault{next}) {
		t.Errorf("the run would inject %v, want only %v", got, next)
	}
	all := r.with(record{Versions: first.Versions, Results: []result{{fault: next}}, Writes: 1, Took: first.Took})
	if all.Writes != first.Writes+1 || all.Took != 2*first.Took || !slices.Equal(all.Versions, first.Versions) {
		t.Errorf("%d writes in %s by %v", all.Writes, all.Took, all.Versions)
	}
	if want := "**4 of 5 faults"; !strings.Contains(all.page(), want) {
		t.Errorf("the page does not say %q", want)
	}
}

func TestRecordIsOfOneRun(t *testing.T) {
	o := savedRecord(t)
	otherSeed, otherBuild := o, o
	otherSeed.seed, otherBuild.hactl = 6, o.hactl+"-mended"
	if err := os.WriteFile(otherBuild.hactl, []byte("another build"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, other := range map[string]options{"seed": otherSeed, "build": otherBuild} {
		if _, err := other.openRecord(); err == nil || !strings.Contains(err.Error(), "cannot mix") {
			t.Errorf("continuing with another %s: got %v, want a refusal", name, err)
		}
		other.from = 1
		if r, err := other.openRecord(); err != nil || len(r.Results) > 0 {
			t.Errorf("a new run with another %s has %d results, %v", name, len(r.Results), err)
		}
	}
}
