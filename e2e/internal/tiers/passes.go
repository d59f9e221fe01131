package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"time"
)

const (
	passesFile   = "e2e/passes.txt"
	livesFile    = "e2e/lives.txt"
	passesHeader = "# Written by \"make soak\": how long each shard took when it last passed, and at which commit.\n"
)

// pass is the last successful run of a shard.
type pass struct {
	took   time.Duration
	commit string
}

// readPasses returns the passes by the names of their shards.
func readPasses() (map[string]pass, error) {
	rows, err := readTable(passesFile)
	if err != nil {
		return nil, err
	}
	return parsePasses(rows)
}

func parsePasses(rows [][]string) (map[string]pass, error) {
	passes := make(map[string]pass)
	for _, words := range rows {
		if len(words) != 3 {
			return nil, fmt.Errorf("%s: want a shard, a duration and a commit in %q", passesFile, words)
		}
		took, err := time.ParseDuration(words[1])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", passesFile, err)
		}
		passes[words[0]] = pass{took, words[2]}
	}
	return passes, nil
}

// recordPass replaces the pass of one shard.
func recordPass(name string, p pass) error {
	passes, err := readPasses()
	if err != nil {
		return err
	}
	passes[name] = p
	text := []byte(passesHeader)
	for _, name := range slices.Sorted(maps.Keys(passes)) {
		text = fmt.Appendf(text, "%-18s %-8s %s\n", name, passes[name].took, passes[name].commit)
	}
	return os.WriteFile(passesFile, text, 0o644)
}
