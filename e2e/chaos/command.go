//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// commandLimit is the longest that a run of hactl may take. hactl's own
// timeouts are shorter.
const commandLimit = 6 * time.Minute

// killed is the exit code of a process that SIGKILL ended.
const killed = 128 + 9

// running is a run of hactl on a node.
type running struct {
	name        string // such as "join"
	node        string
	command     *exec.Cmd
	out, errors bytes.Buffer
	began       time.Time
	ended       time.Time // set when done is closed
	done        chan struct{}
	stop        context.CancelFunc
}

// outcome is the result of a run.
type outcome struct {
	name, node string
	code       int
	result     json.RawMessage // nil after a failure
	failure    *failure        // nil if it printed no error
	stderr     string
	took       time.Duration
	ended      time.Time
}

// failure is the last line of a failed run with -o json.
type failure struct {
	What, Why string
	Code      int
	Fix       []string
}

// start starts hactl with -o json.
func (c *cluster) start(ctx context.Context, n *nodes.Node, args ...string) (*running, error) {
	return c.startAs(ctx, n, []string{"hactl"}, args...)
}

// startAs is start for another build of hactl.
func (c *cluster) startAs(ctx context.Context, n *nodes.Node, program []string, args ...string) (*running, error) {
	ctx, stop := context.WithTimeout(ctx, commandLimit)
	command, err := n.Command(ctx, slices.Concat(program, args, []string{"-o", "json"})...)
	if err != nil {
		stop()
		return nil, err
	}
	r := &running{name: args[0], node: n.Name(), command: command, began: time.Now(), done: make(chan struct{}), stop: stop}
	command.Stdout, command.Stderr = &r.out, &r.errors
	command.WaitDelay = 5 * time.Second
	if err := command.Start(); err != nil {
		stop()
		return nil, err
	}
	go func() {
		// The result is in the exit code.
		_ = command.Wait()
		r.ended = time.Now()
		close(r.done)
	}()
	return r, nil
}

// waitUntil waits until the given part of the usual time has passed, and
// returns whether the run is still going on.
func (r *running) waitUntil(ctx context.Context, usual time.Duration, part float64) bool {
	select {
	case <-r.done:
		return false
	case <-ctx.Done():
		return false
	case <-time.After(time.Until(r.began.Add(time.Duration(part * float64(usual))))):
		return true
	}
}

// wait waits for the end of the run and logs its result.
func (c *cluster) wait(r *running) outcome {
	<-r.done
	r.stop()
	o := parseOutput(r.out.Bytes())
	o.name, o.node, o.stderr = r.name, r.node, r.errors.String()
	o.code, o.took, o.ended = r.command.ProcessState.ExitCode(), r.ended.Sub(r.began), r.ended
	e := entry{What: "hactl " + r.name, Node: r.node, Code: &o.code, Seconds: seconds(o.took)}
	if o.failure != nil {
		e.Text = o.message()
	}
	c.log.write(e)
	return o
}

// parseOutput returns the result or the failure in the lines of a run.
func parseOutput(lines []byte) (o outcome) {
	for line := range bytes.Lines(lines) {
		var l struct {
			Type   string
			Result json.RawMessage
			failure
		}
		if json.Unmarshal(line, &l) != nil {
			continue // a killed run may end in the middle of a line
		}
		switch l.Type {
		case "result":
			o.result = l.Result
		case "error":
			o.failure = &l.failure
		}
	}
	return o
}

// run runs hactl and waits for its end.
func (c *cluster) run(ctx context.Context, n *nodes.Node, args ...string) (outcome, error) {
	r, err := c.start(ctx, n, args...)
	if err != nil {
		return outcome{}, err
	}
	return c.wait(r), nil
}

// must is run for a command that must succeed.
func (c *cluster) must(ctx context.Context, n *nodes.Node, args ...string) (outcome, error) {
	o, err := c.run(ctx, n, args...)
	if err == nil {
		err = o.err()
	}
	return o, err
}

// err returns an error unless the run succeeded.
func (o outcome) err() error {
	if o.code == 0 {
		return nil
	}
	return fmt.Errorf("%s: hactl %s failed with exit code %d after %.1f s: %s", o.node, o.name, o.code, o.took.Seconds(), o.message())
}

// message returns what a failed run printed: the error, or its last lines.
func (o outcome) message() string {
	if o.failure != nil {
		return fmt.Sprintf("%s (%s); fix: %s", o.failure.What, o.failure.Why, strings.Join(o.failure.Fix, "; "))
	}
	lines := strings.Split(strings.TrimSpace(o.stderr), "\n")
	return strings.Join(lines[max(0, len(lines)-10):], "\n")
}

// explained returns an error unless the run succeeded, or failed with one of
// hactl's exit codes and a message that has a cause and a fix.
func (o outcome) explained() error {
	if o.code == 0 {
		return nil
	}
	switch {
	case !slices.Contains([]int{1, 3, 4, 5}, o.code):
		return fmt.Errorf("the exit code must be 1, 3, 4 or 5: %w", o.err())
	case o.failure == nil || o.failure.What == "" || len(o.failure.Fix) == 0:
		return fmt.Errorf("the error has no cause or no fix: %w", o.err())
	case o.failure.Code != o.code:
		return fmt.Errorf("the error names exit code %d: %w", o.failure.Code, o.err())
	}
	return nil
}

// failedWith returns an error unless the run failed with this code and with a
// message that contains all of these words.
func (o outcome) failedWith(code int, about ...string) error {
	if o.code != code {
		return fmt.Errorf("want exit code %d and a message about %q, but %s", code, about, o)
	}
	for _, word := range about {
		if !strings.Contains(strings.ToLower(o.message()), strings.ToLower(word)) {
			return fmt.Errorf("want a message about %q: %w", word, o.err())
		}
	}
	return o.explained()
}

// String describes the result of the run.
func (o outcome) String() string {
	if err := o.err(); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s: hactl %s succeeded", o.node, o.name)
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
