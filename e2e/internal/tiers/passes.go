package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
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

// cleanCommit returns the commit that is checked out, or an error if any file but the records
// differs from it.
func cleanCommit() (string, error) {
	changed, err := changedFiles("HEAD")
	if err != nil {
		return "", err
	}
	if len(changed) > 0 {
		return "", errors.New(changed[0] + " has changes that are not committed")
	}
	commit, err := git("rev-parse", "--short", "HEAD")
	return strings.TrimSpace(commit), err
}

// changedFiles returns the files that differ from a commit, also those that git does not know
// yet, but not the records of passes and lives.
func changedFiles(commit string) ([]string, error) {
	tracked, err := git("diff", "--name-only", "--no-renames", "-z", "--end-of-options", commit, "--")
	if err != nil {
		return nil, err
	}
	added, err := git("ls-files", "--others", "--exclude-standard", "-z")
	files := strings.Split(tracked+added, "\x00")
	return slices.DeleteFunc(files, func(file string) bool { return file == "" || file == passesFile || file == livesFile }), err
}

func git(args ...string) (string, error) {
	var stderr strings.Builder
	command := exec.Command("git", args...)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
