package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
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

// passedSince says which commit the last passes of all shards contain, apart from those on demand.
func passedSince(shards []shard, passes map[string]pass) string {
	var commits, missing []string
	for _, s := range shards {
		if s.tier == onDemand {
			continue
		}
		if p, hasPassed := passes[s.name]; hasPassed {
			commits = append(commits, p.commit)
		} else {
			missing = append(missing, s.name)
		}
	}
	if len(missing) > 0 {
		return "These shards have no pass: " + strings.Join(missing, " ") + "."
	}
	base, err := git(append([]string{"merge-base", "--octopus", "--end-of-options"}, commits...)...)
	if err != nil {
		return fmt.Sprintf("This clone lacks the history of some passes: %v", err)
	}
	return fmt.Sprintf("Every shard that is not on demand has passed with commit %.8s or a later one.", base)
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
