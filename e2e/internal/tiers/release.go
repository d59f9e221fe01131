package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// raceStep is the first step of the release check, "make race". The others are shards.
const raceStep = "race"

// releaseCheck is a run of the check. A round is all attempts with the same product, whichever run has made them.
type releaseCheck struct {
	shards []shard
	// steps are the names of all that must pass.
	steps []string
	// entries are the attempts of the round, and commit is its first.
	entries []entry
	commit  string
}

// checkRelease runs the steps that have not passed with the product in the checkout, or those of them that are named.
// After a failure, it goes on with the next step.
func checkRelease(only []string) error {
	c, err := openReleaseCheck()
	if err != nil {
		return err
	}
	if unknown := without(only, c.steps); len(unknown) > 0 {
		return fmt.Errorf("the release check has no step %s, only: %s", unknown[0], strings.Join(c.steps, " "))
	}
	var failures []error
	for _, step := range c.missingSteps() {
		if len(only) > 0 && !slices.Contains(only, step) {
			continue
		}
		failure, err := c.run(step)
		if err != nil {
			return errors.Join(append(failures, err)...)
		}
		failures = append(failures, failure)
	}
	if err := c.write(); err != nil {
		return err
	}
	fmt.Printf("%s\nCommit %s and %s to keep that.\n", c.verdict(), recordFile, passesFile)
	return errors.Join(failures...)
}

func openReleaseCheck() (*releaseCheck, error) {
	shards, shardsErr := readShards()
	entries, recordErr := readRecord()
	head, headErr := headCommit()
	if err := cmp.Or(shardsErr, recordErr, headErr, shortened()); err != nil {
		return nil, err
	}
	if err := sameProduct(head); err != nil {
		return nil, fmt.Errorf("%w: commit that first, because the record names a commit", err)
	}
	c := &releaseCheck{shards: shards, steps: []string{raceStep}}
	for _, s := range shards {
		if s.tier == release {
			c.steps = append(c.steps, s.name)
		}
	}
	inRound := map[string]bool{}
	for _, e := range entries {
		if _, isKnown := inRound[e.commit]; !isKnown {
			inRound[e.commit] = sameProduct(e.commit) == nil
		}
		if c.commit == "" && inRound[e.commit] {
			c.commit = e.commit
		}
	}
	c.commit = cmp.Or(c.commit, head)
	c.entries = slices.DeleteFunc(entries, func(e entry) bool { return !inRound[e.commit] })
	return c, nil
}

// progress adds up the round's attempts of a step. The race run counts as a test of its own name.
func (c *releaseCheck) progress(step string) (p progress) {
	for _, e := range c.entries {
		if e.step != step {
			continue
		}
		p.Took += e.took
		p.Passed = append(p.Passed, e.passed()...)
		if step == raceStep && e.outcome == passed {
			p.Passed = append(p.Passed, raceStep)
		}
	}
	return p
}

func (c *releaseCheck) shard(step string) shard {
	if s, err := findShard(c.shards, step); err == nil {
		return s
	}
	return shard{name: raceStep, tests: []string{raceStep}}
}

func (c *releaseCheck) missingTests(step string) []string {
	return without(c.shard(step).tests, c.progress(step).Passed)
}

func (c *releaseCheck) missingSteps() []string {
	return slices.DeleteFunc(slices.Clone(c.steps), func(step string) bool { return len(c.missingTests(step)) == 0 })
}

// run makes one attempt. Failure is that of the step; after err, the check cannot go on.
func (c *releaseCheck) run(step string) (failure, err error) {
	head, err := headCommit()
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(sameProduct(c.commit), sameProduct(head)); err != nil {
		return nil, stale(err)
	}
	c.entries = append(c.entries, entry{began: time.Now(), commit: head, edited: isClean(head) != nil, step: step, outcome: interrupted})
	if err := c.write(); err != nil {
		return nil, err
	}
	a := c.attempt(step)
	e := &c.entries[len(c.entries)-1]
	if err := sameProduct(c.commit); err != nil { // some tests compile the product themselves
		e.took = a.took
		return nil, errors.Join(a.failure, stale(err), c.write())
	}
	e.attempt = a
	e.outcome = passed
	if a.failure != nil {
		e.outcome = failed
	}
	if err := c.write(); err != nil {
		return nil, err
	}
	if a.failure == nil && step != raceStep && !e.edited {
		return nil, recordPass(step, pass{c.progress(step).Took, head})
	}
	return a.failure, nil
}

func stale(err error) error {
	return fmt.Errorf("%w, so the build is out of date: undo that to continue, or commit it to begin a new round", err)
}

func (c *releaseCheck) attempt(step string) (a attempt) {
	if step != raceStep {
		return runTests(c.shard(step), c.missingTests(step), c.commit)
	}
	began := time.Now()
	race := exec.Command("make", "--no-print-directory", "race")
	race.Stdout = os.Stdout
	race.Stderr = os.Stderr
	if err := race.Run(); err != nil {
		a.failure = fmt.Errorf("make race: %w", err)
	}
	a.took = time.Since(began).Round(time.Second)
	return a
}

func (c *releaseCheck) write() error { return writeRecord(c.entries, c.verdict()) }

// verdict says what the round has proven.
func (c *releaseCheck) verdict() string {
	if missing := c.missingSteps(); len(missing) > 0 {
		return fmt.Sprintf("No single commit has passed since %s. With its code, these steps have not passed: %s.",
			c.commit, strings.Join(missing, " "))
	}
	var took time.Duration
	for _, e := range c.entries {
		took += e.took
	}
	return fmt.Sprintf("The code of commit %s has passed all %d steps, in %d attempts and %s.", c.commit, len(c.steps), len(c.entries), took)
}
