package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const (
	recordFile   = "e2e/release-check.txt"
	recordHeader = `# Written by "make release-check". Each line is an attempt of the current round: when it began, at which commit, its step,
# how it ended, its time, and its tests. A + after a commit says that tests or pages had changes that were not committed.
`
	beganLayout = "2006-01-02T15:04Z"
)

// outcome is how an attempt or a test has ended.
type outcome string

const (
	passed      outcome = "passed"
	failed      outcome = "failed"
	interrupted outcome = "interrupted"
)

// entry is a line of recordFile.
type entry struct {
	began  time.Time
	commit string
	// edited says that files other than the product's differed from the commit.
	edited  bool
	step    string
	outcome outcome
	attempt
}

// readRecord returns no entries if there is no record yet.
func readRecord() ([]entry, error) {
	rows, err := readTable(recordFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var entries []entry
	for _, words := range rows {
		e, err := parseEntry(words)
		if err != nil {
			return nil, fmt.Errorf("%s: %q: %w; restore the file with git", recordFile, words, err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func parseEntry(words []string) (e entry, err error) {
	if len(words) < 5 || !slices.Contains([]outcome{passed, failed, interrupted}, outcome(words[3])) {
		return e, errors.New("want a date, a commit, a step, an outcome and a time")
	}
	e = entry{step: words[2], outcome: outcome(words[3])}
	e.commit, e.edited = strings.CutSuffix(words[1], "+")
	if e.began, err = time.Parse(beganLayout, words[0]); err != nil {
		return e, err
	}
	if e.took, err = time.ParseDuration(words[4]); err != nil {
		return e, err
	}
	for _, word := range words[5:] {
		fields := strings.Split(word, ":")
		if len(fields) != 3 {
			return e, fmt.Errorf("want TEST:OUTCOME:TIME instead of %q", word)
		}
		took, err := time.ParseDuration(fields[2])
		if err != nil {
			return e, err
		}
		e.results = append(e.results, result{fields[0], outcome(fields[1]) == passed, took})
	}
	return e, nil
}

// String returns the entry's columns, with tabs between them.
func (e entry) String() string {
	commit := e.commit
	if e.edited {
		commit += "+"
	}
	line := fmt.Sprintf("%s\t%s\t%s\t%s\t%s", e.began.UTC().Format(beganLayout), commit, e.step, e.outcome, e.took)
	separator := "\t"
	for _, r := range e.results {
		end := failed
		if r.passed {
			end = passed
		}
		line += fmt.Sprintf("%s%s:%s:%s", separator, r.test, end, r.took)
		separator = " "
	}
	return line
}

// writeRecord replaces the file in one step, so that an interruption loses no attempt.
func writeRecord(entries []entry, verdict string) error {
	text := bytes.NewBufferString(recordHeader + "#\n# " + verdict + "\n\n")
	columns := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	for _, e := range entries {
		fmt.Fprintln(columns, e)
	}
	const next = "logs/release-check.new"
	if err := errors.Join(columns.Flush(), os.MkdirAll("logs", 0o755), os.WriteFile(next, text.Bytes(), 0o644)); err != nil {
		return err
	}
	return os.Rename(next, recordFile)
}
