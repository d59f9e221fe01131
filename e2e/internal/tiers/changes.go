package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// isProduct reports whether a file may change what hactl does. Only tests, the lab, CI, pages and their pictures do not.
func isProduct(file string) bool {
	dirs := strings.Split(path.Dir(file), "/")
	isTest := strings.HasSuffix(file, "_test.go") || slices.Contains(dirs, "testdata")
	isTestHelper := strings.HasSuffix(dirs[len(dirs)-1], "test")
	isTooling := slices.Contains([]string{"e2e", ".ci", ".github"}, dirs[0])
	isPage := slices.Contains([]string{".md", ".svg"}, path.Ext(file))
	return !isTest && !isTestHelper && !isTooling && !isPage
}

// sameProduct returns nil if the product's code in the checkout is that of a commit. What has passed at that commit
// counts only then.
func sameProduct(commit string) error {
	changed, err := changedFiles(commit)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(changed, isProduct); i >= 0 {
		return fmt.Errorf("%s has changed since commit %s", changed[i], commit)
	}
	return nil
}

func headCommit() (string, error) {
	commit, err := git("rev-parse", "--short", "HEAD")
	return strings.TrimSpace(commit), err
}

// isClean returns nil if no file but the records differs from a commit.
func isClean(commit string) error {
	changed, err := changedFiles(commit)
	if err == nil && len(changed) > 0 {
		return errors.New(changed[0] + " has changes that commit " + commit + " lacks")
	}
	return err
}

// changedFiles returns the files that differ from a commit, also those that git does not know
// yet, but not the records that tests write.
func changedFiles(commit string) ([]string, error) {
	tracked, err := git("diff", "--name-only", "--no-renames", "-z", "--end-of-options", commit, "--")
	if err != nil {
		return nil, err
	}
	added, err := git("ls-files", "--others", "--exclude-standard", "-z")
	return without(strings.Split(tracked+added, "\x00"), []string{"", passesFile, livesFile, recordFile}), err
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
