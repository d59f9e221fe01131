package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const shardsFile = "e2e/shards.txt"

// shard is a line of shardsFile.
type shard struct {
	name, pkg  string
	tests, env []string
}

// readTable returns the words of each line of a file, without comments and empty lines.
func readTable(file string) ([][]string, error) {
	data, err := os.ReadFile(file)
	var rows [][]string
	for line := range strings.Lines(string(data)) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			rows = append(rows, words)
		}
	}
	return rows, err
}

func readShards() ([]shard, error) {
	rows, err := readTable(shardsFile)
	if err != nil {
		return nil, err
	}
	var shards []shard
	for _, words := range rows {
		if len(words) < 3 || slices.ContainsFunc(shards, func(s shard) bool { return s.name == words[0] }) {
			return nil, fmt.Errorf("%s: want a new name, a package and tests in %q", shardsFile, words)
		}
		s := shard{name: words[0], pkg: words[1]}
		for _, word := range words[2:] {
			if strings.Contains(word, "=") {
				s.env = append(s.env, word)
			} else {
				s.tests = append(s.tests, word)
			}
		}
		shards = append(shards, s)
	}
	return shards, nil
}

// soak runs a shard, or only the tests that its last run has not passed, and records it once all
// have. Without a name, it lists the shards.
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
		return list(os.Stdout, shards, passes)
	}
	i := slices.IndexFunc(shards, func(s shard) bool { return s.name == name })
	if i < 0 {
		return fmt.Errorf("there is no shard %q: make soak lists them", name)
	}
	commit, unfit := cleanCommit()
	if os.Getenv("HACTL_LIMITS") == "1" {
		unfit = errors.New("its tests ran one at a time")
	}
	for _, name := range []string{"HACTL_FROM", "HACTL_OPERATIONS", "HACTL_PART", "HACTL_DAMAGES"} {
		if os.Getenv(name) != "" {
			unfit = errors.New("with " + name + ", only a part of it ran")
		}
	}
	var a attempt
	if onlyFailed {
		if a, err = readAttempt(name); err != nil {
			return err
		}
	}
	a.Commit = cmp.Or(a.Commit, commit)
	failure := a.run(shards[i])
	switch {
	case unfit != nil && failure == nil:
		fmt.Printf("shard %s passed in %s, which is not recorded: %v\n", name, a.Took, unfit)
		return nil
	case unfit != nil:
		return failure
	case failure != nil:
		return errors.Join(failure, a.keep(name))
	}
	fmt.Printf("shard %s passed in %s; commit %s to keep that\n", name, a.Took, passesFile)
	return errors.Join(recordPass(name, pass{a.Took, a.Commit}), os.RemoveAll(attemptFile(name)))
}

// list prints shards with their last passes, and the sum of the recorded times.
func list(out io.Writer, shards []shard, passes map[string]pass) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SHARD\tTOOK\tPASSED AT\tTESTS")
	var sum time.Duration
	recorded := 0
	for _, s := range shards {
		took, commit := "-", "-"
		if p, ok := passes[s.name]; ok {
			took, commit = p.took.String(), p.commit
			sum += p.took
			recorded++
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", s.name, took, commit, strings.Join(s.tests, " "))
	}
	fmt.Fprintf(w, "Recorded: %d of %d shards, %s in all.\n", recorded, len(shards), sum)
	return w.Flush()
}
