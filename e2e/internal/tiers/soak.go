package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// progress is what the runs of a shard have achieved since its last whole run began.
type progress struct {
	Commit string // of the first run
	Took   time.Duration
	Passed []string
}

func progressFile(name string) string { return filepath.Join("logs", "soak-"+name+".json") }

// readProgress returns the zero value if none is kept, or if it was made with other code.
func readProgress(name string) (p progress, err error) {
	data, err := os.ReadFile(progressFile(name))
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil {
		return p, fmt.Errorf("read %s: %w; run the shard without FAILED=1", progressFile(name), err)
	}
	if other := sameProduct(p.Commit); other != nil {
		fmt.Printf("all tests of shard %s run again: %v\n", name, other)
		return progress{}, nil
	}
	return p, nil
}

func (p progress) keep(name string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll("logs", 0o755); err != nil {
		return err
	}
	return os.WriteFile(progressFile(name), data, 0o644)
}

// shortened returns an error if a variable keeps the tests from running as their shards say.
func shortened() error {
	if os.Getenv("HACTL_LIMITS") == "1" {
		return errors.New("with HACTL_LIMITS, the tests run one at a time")
	}
	for _, name := range []string{"HACTL_FROM", "HACTL_OPERATIONS", "HACTL_PART", "HACTL_DAMAGES"} {
		if os.Getenv(name) != "" {
			return errors.New("with " + name + ", only a part of the tests runs")
		}
	}
	return nil
}

// soak runs a shard, or only the tests that its last run has not passed. Without a name, it lists the shards.
func soak(name string, onlyFailed bool) error {
	shards, err := readShards()
	if err != nil {
		return err
	}
	passes, err := readPasses()
	if err != nil {
		return err
	}
	if name == "" {
		err := list(os.Stdout, shards, passes)
		fmt.Println(passedSince(shards, passes))
		return err
	}
	s, err := findShard(shards, name)
	if err != nil {
		return err
	}
	return s.soak(onlyFailed)
}

// soak records the shard's pass once all its tests have passed with the same product.
func (s shard) soak(onlyFailed bool) (err error) {
	var p progress
	if onlyFailed {
		if p, err = readProgress(s.name); err != nil {
			return err
		}
	}
	commit, noCommit := headCommit()
	unfit := cmp.Or(noCommit, shortened(), isClean(commit))
	p.Commit = cmp.Or(p.Commit, commit)
	var a attempt
	if missing := without(s.tests, p.Passed); len(missing) > 0 {
		a = runTests(s, missing, p.Commit)
	}
	p.Took += a.took
	p.Passed = append(p.Passed, a.passed()...)
	switch {
	case unfit != nil && a.failure == nil:
		fmt.Printf("shard %s passed in %s, which is not recorded: %v\n", s.name, p.Took, unfit)
		return nil
	case unfit != nil:
		return a.failure
	case a.failure != nil:
		return errors.Join(fmt.Errorf("%w; to continue: make soak SHARD=%s FAILED=1", a.failure, s.name), p.keep(s.name))
	}
	fmt.Printf("shard %s passed in %s; commit %s to keep that\n", s.name, p.Took, passesFile)
	if s.estimate > 0 {
		fmt.Printf("remove its estimate from %s\n", shardsFile)
	}
	return errors.Join(recordPass(s.name, pass{p.Took, commit}), os.RemoveAll(progressFile(s.name)))
}
