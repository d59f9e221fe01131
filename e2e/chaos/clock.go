//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// clockKind is the name of the fault that needs a special build of hactl.
const clockKind = "clock an hour off"

// offsets are the clock's errors in seconds, by the fault's variant.
var offsets = map[string]int{"an hour ahead": 3600, "an hour behind": -3600}

// reading is the statement in Go's time.Now that reads the machine's clock.
const reading = "sec, nsec, mono := runtimeNow()"

// offVariable is the environment variable with the clock's error in seconds.
const offVariable = "CHAOS_CLOCK"

// buildClock builds a hactl with an adjustable clock. All nodes share the
// machine's clock, which cannot be changed for one of them. So the program is
// built with a different time package, and differs in nothing else.
func buildClock(ctx context.Context, program string) error {
	source, text, err := timeSource(ctx)
	if err != nil {
		return err
	}
	changed, err := withOffset(text)
	if err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	if err := os.WriteFile(program+".go", changed, 0o600); err != nil {
		return err
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {source: program + ".go"}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(program+".json", overlay, 0o600); err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-overlay", program+".json", "-o", program, "github.com/hactl/hactl/cmd/hactl")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build hactl with an adjustable clock: %w: %s", err, out)
	}
	return nil
}

// timeSource returns the file of Go's time package that reads the clock.
func timeSource(ctx context.Context) (file string, text []byte, err error) {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", nil, err
	}
	file = filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	text, err = os.ReadFile(file)
	return file, text, err
}

// withOffset returns the source of Go's time package with a clock that adds
// the seconds in the environment.
func withOffset(source []byte) ([]byte, error) {
	from, imports := []byte(reading), []byte("\nimport (\n")
	if bytes.Count(source, from) != 1 || bytes.Count(source, imports) != 1 {
		return nil, errors.New("this version of Go reads the clock in a different way than expected")
	}
	text := bytes.Replace(source, from, []byte(reading+"; sec += offClock"), 1)
	text = bytes.Replace(text, imports, []byte("\nimport (\n\t\"syscall\"\n"), 1)
	return fmt.Appendf(text, `
var offClock = func() (sec int64) {
	text, _ := syscall.Getenv(%q)
	minus := len(text) > 0 && text[0] == '-'
	for _, digit := range []byte(text) {
		if digit != '-' {
			sec = sec*10 + int64(digit-'0')
		}
	}
	if minus {
		return -sec
	}
	return sec
}()
`, offVariable), nil
}

// needsClock reports whether one of the faults needs the adjustable clock.
func needsClock(list []fault) bool {
	return slices.ContainsFunc(list, func(f fault) bool { return f.Kind == clockKind || f.Kind == yearsOff })
}

// wrongClock joins a node whose clock is wrong. The join must be refused with a
// message about the clock, and must succeed with the right clock.
func wrongClock(ctx context.Context, c *cluster, f fault) error {
	if err := c.leave(ctx, f.Node); err != nil {
		return err
	}
	o, err := c.withClock(ctx, c.node(f.Node), offsets[f.Variant], c.joinArgs(f.Node)...)
	c.faultEnded()
	if err := errors.Join(err, o.failedWith(3, "clock")); err != nil {
		return err
	}
	return c.rejoin(ctx, f.Node)
}
