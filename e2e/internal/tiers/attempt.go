package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// result is the end of one test.
type result struct {
	test   string
	passed bool
	took   time.Duration
}

// attempt is one run of go test for a shard.
type attempt struct {
	took    time.Duration
	results []result
	// failure is nil only if all tests that it was asked for have passed.
	failure error
}

// passed returns the tests that need not run again.
func (a attempt) passed() (tests []string) {
	for _, r := range a.results {
		if r.passed {
			tests = append(tests, r.test)
		}
	}
	return tests
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) })
}

// runTests runs some tests of a shard. A test that is skipped has not passed. The commit seeds the shard's draw.
func runTests(s shard, tests []string, commit string) (a attempt) {
	parallel := "2"
	if os.Getenv("HACTL_LIMITS") == "1" {
		parallel = "1" // a second cluster would distort the times
	}
	variables := s.variables(commit)
	fmt.Println("shard", s.name+":", strings.Join(slices.Concat(variables, tests), " "))
	test := exec.Command("go", "test", "-json", "-vet=off", "-tags=grpcnotrace,e2e,soak", "-count=1", "-timeout=3h",
		"-parallel", parallel, "-run", "^("+strings.Join(tests, "|")+")$", s.pkg)
	test.Env = slices.Concat(os.Environ(), []string{"HACTL_SOAK=1"}, variables)
	test.Stderr = os.Stderr
	began := time.Now()
	events, err := test.StdoutPipe()
	if err == nil {
		err = test.Start()
	}
	if err != nil {
		return attempt{failure: fmt.Errorf("shard %s: %w", s.name, err)}
	}
	a.results = relay(os.Stdout, events)
	err = test.Wait()
	a.took = time.Since(began).Round(time.Second)
	if missing := without(tests, a.passed()); len(missing) > 0 {
		a.failure = fmt.Errorf("shard %s: not passed: %s", s.name, strings.Join(missing, " "))
	} else if err != nil {
		a.results = nil // no single test is to blame
		a.failure = fmt.Errorf("shard %s: %w", s.name, err)
	}
	return a
}

// relay prints the output in the events of go test, and returns the results of the top-level tests.
func relay(out io.Writer, events io.Reader) (results []result) {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return results
		}
		var event struct {
			Action, Test, Output string
			Elapsed              float64 // seconds
		}
		if err := json.Unmarshal(line, &event); err != nil {
			event.Output = string(line)
		}
		fmt.Fprint(out, event.Output)
		isTopLevel := event.Test != "" && !strings.Contains(event.Test, "/")
		if isTopLevel && slices.Contains([]string{"pass", "fail", "skip"}, event.Action) {
			results = append(results, result{event.Test, event.Action == "pass", time.Duration(event.Elapsed) * time.Second})
		}
	}
}
