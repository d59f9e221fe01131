package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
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

// soak runs a shard, and records it if it passes. Without a name, it lists the shards.
func soak(name string) error {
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
	began := time.Now()
	if err := shards[i].run(); err != nil {
		return err
	}
	took := time.Since(began).Round(time.Second)
	if os.Getenv("HACTL_LIMITS") == "1" {
		unfit = errors.New("its tests ran one at a time")
	}
	if unfit != nil {
		fmt.Printf("shard %s passed in %s, which is not recorded: %v\n", name, took, unfit)
		return nil
	}
	fmt.Printf("shard %s passed in %s; commit %s to keep that\n", name, took, passesFile)
	return recordPass(name, pass{took, commit})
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

func (s shard) run() error {
	parallel := "2"
	if os.Getenv("HACTL_LIMITS") == "1" {
		parallel = "1" // a second cluster would distort the times
	}
	test := exec.Command("go", "test", "-v", "-vet=off", "-tags=grpcnotrace,e2e,soak", "-count=1", "-timeout=90m",
		"-parallel", parallel, "-run", "^("+strings.Join(s.tests, "|")+")$", s.pkg)
	test.Env = slices.Concat(os.Environ(), []string{"HACTL_SOAK=1"}, s.env)
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	if err := test.Run(); err != nil {
		return fmt.Errorf("shard %s: %w", s.name, err)
	}
	return nil
}
