package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	sourcesFile = "e2e/sources.txt"
	// sharedClusters stands for "make e2e" in sourcesFile.
	sharedClusters = "e2e"
)

// sources maps the directories in sourcesFile to the names of shards, which may be patterns
// of path.Match.
type sources map[string][]string

func readSources() (sources, error) {
	rows, err := readTable(sourcesFile)
	if err != nil {
		return nil, err
	}
	all := make(sources)
	for _, words := range rows {
		if len(words) < 2 || all[words[0]] != nil {
			return nil, fmt.Errorf("%s: want a new directory and its shards in %q", sourcesFile, words)
		}
		all[words[0]] = words[1:]
	}
	return all, nil
}

// of returns the shards of a directory: those of its own line, or else of the nearest "/..." above.
func (s sources) of(dir string) []string {
	if names := s[dir]; names != nil {
		return names
	}
	for ; dir != "."; dir = path.Dir(dir) {
		if names := s[dir+"/..."]; names != nil {
			return names
		}
	}
	return nil
}

func (s shard) matches(pattern string) bool {
	ok, _ := path.Match(pattern, s.name) // a malformed pattern matches nothing, which a test finds
	return ok
}

var (
	testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	// testedBlock is the first line of a block that a test runs, see e2e/pages.
	testedBlock = regexp.MustCompile("(?m)^```\\w+ .*")
	testName    = regexp.MustCompile(`Test\w+`)
)

// testsIn returns the tests that a Go file declares, or that run the blocks of a page.
func testsIn(file string) (tests []string, err error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	lines := testDeclaration
	if path.Ext(file) == ".md" {
		lines = testedBlock
	}
	for _, line := range lines.FindAllString(string(text), -1) {
		tests = append(tests, testName.FindAllString(line, -1)...)
	}
	return tests, err
}

// touched returns the shards for changes of these files, and the files of Go for which it cannot
// tell: helpers of the lab's tests, and packages without a line.
func touched(shards []shard, from sources, files []string) (hit []shard, unknown []string, err error) {
	found := make(map[string]bool)
	for _, file := range files {
		dir, isPage, isTest := path.Dir(file), path.Ext(file) == ".md", strings.HasSuffix(file, "_test.go")
		var patterns, tests []string
		switch {
		case slices.Contains(strings.Split(dir, "/"), "testdata") && !strings.HasPrefix(dir, "e2e/"):
			continue
		case isPage || isTest:
			if tests, err = testsIn(file); err != nil {
				return nil, nil, err
			}
		default:
			patterns = from.of(dir)
		}
		if path.Ext(file) == ".go" && len(patterns)+len(tests) == 0 && (!isTest || dir == "e2e") {
			unknown = append(unknown, file)
		}
		for _, s := range shards {
			runs := slices.ContainsFunc(tests, func(test string) bool { return slices.Contains(s.tests, test) })
			if slices.ContainsFunc(patterns, s.matches) || runs && (isPage || s.pkg == "./"+dir) {
				found[s.name] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(shards), func(s shard) bool { return !found[s.name] }), unknown, nil
}

// printTouched lists the shards for the changes since a commit.
func printTouched(out io.Writer, commit string) error {
	shards, shardsErr := readShards()
	from, sourcesErr := readSources()
	passes, passesErr := readPasses()
	files, filesErr := changedFiles(commit)
	if err := errors.Join(shardsErr, sourcesErr, passesErr, filesErr); err != nil {
		return err
	}
	hit, unknown, err := touched(shards, from, files)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Files changed since %s: %d. Run make e2e, and these shards:\n", commit, len(files))
	if err := list(out, hit, passes); err != nil {
		return err
	}
	if len(unknown) > 0 {
		fmt.Fprintln(out, "Choose the shards for these files yourself:", strings.Join(unknown, " "))
	}
	return nil
}
