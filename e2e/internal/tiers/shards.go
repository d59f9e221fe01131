package main

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

const shardsFile = "e2e/shards.txt"

// tier says when a shard runs.
type tier string

const (
	// regular shards run in the parts of the workflow.
	regular tier = ""
	// release shards run there, and in the release check.
	release tier = "+release"
	// onDemand shards run only by their names.
	onDemand tier = "+on-demand"
)

// shard is a line of shardsFile.
type shard struct {
	name, pkg  string
	tests, env []string
	tier       tier
	// estimate is the time of a shard that has not passed in its present form.
	estimate time.Duration
}

// usualTime stands in for the time of a shard that has neither a pass nor an estimate.
const usualTime = 10 * time.Minute

func (s shard) expectedTime(passes map[string]pass) time.Duration {
	return cmp.Or(s.estimate, passes[s.name].took, usualTime)
}

// variables returns those for the shard's tests. A commit draws the part for HACTL_PART=?/N.
func (s shard) variables(commit string) (env []string) {
	for _, variable := range s.env {
		text, isDrawn := strings.CutPrefix(variable, "HACTL_PART=?/")
		if parts, _ := strconv.Atoi(text); isDrawn && parts > 0 { // the tests refuse any other value
			seed := crc32.ChecksumIEEE(fmt.Appendf(nil, "%.7s", commit))
			variable = fmt.Sprintf("HACTL_PART=%d/%d", 1+seed%uint32(parts), parts)
		}
		env = append(env, variable)
	}
	return env
}

// readTable returns the words of each line of a file, without comments and empty lines.
func readTable(file string) ([][]string, error) {
	data, err := os.ReadFile(file)
	return parseTable(string(data)), err
}

func parseTable(text string) (rows [][]string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			rows = append(rows, words)
		}
	}
	return rows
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
			if err := s.add(word); err != nil {
				return nil, fmt.Errorf("%s: shard %s: %w", shardsFile, s.name, err)
			}
		}
		shards = append(shards, s)
	}
	return shards, nil
}

// add reads a word that follows the package.
func (s *shard) add(word string) (err error) {
	switch {
	case word == string(release), word == string(onDemand):
		s.tier = tier(word)
	case strings.HasPrefix(word, "~"):
		s.estimate, err = time.ParseDuration(word[1:])
	case strings.Contains(word, "="):
		s.env = append(s.env, word)
	case strings.HasPrefix(word, "Test"):
		s.tests = append(s.tests, word)
	default:
		err = fmt.Errorf("%q is not a test, a variable, a time, %s or %s", word, release, onDemand)
	}
	return err
}

func findShard(shards []shard, name string) (shard, error) {
	i := slices.IndexFunc(shards, func(s shard) bool { return s.name == name })
	if i < 0 {
		return shard{}, fmt.Errorf("there is no shard %q: make soak lists them", name)
	}
	return shards[i], nil
}

// list prints shards with their last passes, and the sums of their times.
func list(out io.Writer, shards []shard, passes map[string]pass) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SHARD\tRUNS\tTIME\tPASSED AT\tTESTS")
	sums := map[tier]time.Duration{}
	var estimated time.Duration
	for _, s := range shards {
		took := s.expectedTime(passes)
		text := took.String()
		if s.estimate > 0 || passes[s.name].took == 0 {
			text = "~" + text
			estimated += took
		}
		sums[s.tier] += took
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", s.name, s.tier, text, cmp.Or(passes[s.name].commit, "-"), strings.Join(s.tests, " "))
	}
	fmt.Fprintf(w, "%s in all, with %s for the release check, and %s more on demand. Of these times, %s are estimated (~).\n",
		sums[regular]+sums[release], sums[release], sums[onDemand], estimated)
	return w.Flush()
}
