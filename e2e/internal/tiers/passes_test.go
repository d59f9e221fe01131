package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestSoakRecordsOnlyCommittedPasses runs shards in a repository of its own, with a script for go.
func TestSoakRecordsOnlyCommittedPasses(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	bin := t.TempDir()
	write(t, filepath.Join(bin, "go"), "#!/bin/sh\nexit $CODE\n")
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Chdir(t.TempDir())
	write(t, shardsFile, "a ./e2e TestA CODE=0\nb ./e2e TestB CODE=0\nfails ./e2e TestC CODE=1\ndirty ./e2e TestD CODE=0\n")
	write(t, passesFile, "a 5m0s 0000000\nfails 1m0s 1111111\n")
	var commit string
	for _, args := range []string{"init", "add .", "-c user.name=a -c user.email=a@example.com commit -m a", "rev-parse --short HEAD"} {
		out, err := git(strings.Fields(args)...)
		if err != nil {
			t.Fatal(err)
		}
		commit = strings.TrimSpace(out)
	}
	for _, name := range []string{"a", "b", "fails", "dirty"} {
		if name == "dirty" {
			write(t, "new.go", "package new\n")
		}
		if err := soak(name); (err != nil) != (name == "fails") {
			t.Fatalf("shard %s: %v", name, err)
		}
	}
	got, err := readPasses()
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 3 || got["a"].commit != commit || got["a"].took == 5*time.Minute || got["b"].commit != commit ||
		got["fails"] != (pass{time.Minute, "1111111"}) {
		t.Errorf("want new passes of a and b at %s, and the old one of fails; got %v", commit, got)
	}
}
