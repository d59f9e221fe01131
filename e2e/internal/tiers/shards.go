package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const shardsFile = "e2e/shards.txt"

// shard is a line of shardsFile.
type shard struct {
	name, pkg  string
	tests, env []string
}

func readShards() ([]shard, error) {
	data, err := os.ReadFile(shardsFile)
	if err != nil {
		return nil, err
	}
	var shards []shard
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) < 3 || slices.ContainsFunc(shards, func(s shard) bool { return s.name == words[0] }) {
			return nil, fmt.Errorf("%s: want a new name, a package and tests in %q", shardsFile, line)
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

// soak runs a shard. For an unknown name, the error lists the shards.
func soak(name string) error {
	shards, err := readShards()
	if err != nil {
		return err
	}
	var known strings.Builder
	for _, s := range shards {
		if s.name == name {
			return s.run()
		}
		fmt.Fprintf(&known, "\n  %-18s %s", s.name, strings.Join(s.tests, " "))
	}
	return fmt.Errorf("set SHARD to one of these:%s", &known)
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
