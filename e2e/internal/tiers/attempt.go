package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// attempt is what the runs of a shard have achieved since its last whole run began.
type attempt struct {
	Commit string // of the first run
	Took   time.Duration
	Passed []string
}

func attemptFile(name string) string { return filepath.Join("logs", "soak-"+name+".json") }

// readAttempt returns the zero attempt if none is kept.
func readAttempt(name string) (a attempt, err error) {
	data, err := os.ReadFile(attemptFile(name))
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(data, &a)
}

func (a attempt) keep(name string) error {
	data, err := json.Marshal(a)
	if err != nil {
		return err
	}
	if err := os.MkdirAll("logs", 0o755); err != nil {
		return err
	}
	return os.WriteFile(attemptFile(name), data, 0o644)
}

// missing returns the tests of a shard that have not passed.
func (a attempt) missing(s shard) []string {
	return slices.DeleteFunc(slices.Clone(s.tests), func(test string) bool { return slices.Contains(a.Passed, test) })
}

// run runs the missing tests of a shard. A test that was skipped is still missing afterwards.
func (a *attempt) run(s shard) error {
	tests := a.missing(s)
	if len(tests) == 0 {
		return nil
	}
	parallel := "2"
	if os.Getenv("HACTL_LIMITS") == "1" {
		parallel = "1" // a second cluster would distort the times
	}
	test := exec.Command("go", "test", "-json", "-vet=off", "-tags=grpcnotrace,e2e,soak", "-count=1", "-timeout=3h",
		"-parallel", parallel, "-run", "^("+strings.Join(tests, "|")+")$", s.pkg)
	test.Env = slices.Concat(os.Environ(), []string{"HACTL_SOAK=1"}, s.env)
	test.Stderr = os.Stderr
	events, err := test.StdoutPipe()
	if err != nil {
		return err
	}
	began := time.Now()
	if err := test.Start(); err != nil {
		return err
	}
	a.Passed = append(a.Passed, relay(os.Stdout, events)...)
	err = test.Wait()
	a.Took += time.Since(began).Round(time.Second)
	if missing := a.missing(s); len(missing) > 0 {
		return fmt.Errorf("shard %s: not passed: %s; to run only these: make soak SHARD=%[1]s FAILED=1", s.name, strings.Join(missing, " "))
	}
	if err != nil {
		a.Passed = nil // no single test is to blame
		return fmt.Errorf("shard %s: %w", s.name, err)
	}
	return nil
}

// relay prints the output in the events of go test, and returns the top-level tests that pass.
func relay(out io.Writer, events io.Reader) (passed []string) {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return passed
		}
		var event struct{ Action, Test, Output string }
		if err := json.Unmarshal(line, &event); err != nil {
			event.Output = string(line)
		}
		fmt.Fprint(out, event.Output)
		if event.Action == "pass" && event.Test != "" && !strings.Contains(event.Test, "/") {
			passed = append(passed, event.Test)
		}
	}
}
