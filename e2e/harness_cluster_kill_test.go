//go:build linux && e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/internal/laptop"
)

// secondOperator returns a copy of f that works from another machine. A lab can have one.
func (f *fleetLab) secondOperator(t *testing.T) *fleetLab {
	t.Helper()
	second := *f
	var err error
	if second.laptop, err = laptop.AddSecond(t.Context(), f.Lab, binary); err != nil {
		t.Fatal(err)
	}
	return &second
}

// killAt runs hactl cluster once for each point, and kills it there. Each run continues the
// work of the previous one, whose running node commands finish: so a step has room for one point.
func (f *fleetLab) killAt(t *testing.T, args string, points ...string) {
	t.Helper()
	for _, p := range points {
		if code := f.interrupt(t, args, func(kill func()) { kill() }, p); code != 137 {
			t.Fatalf("at %q: exit code %d, want that of SIGKILL", p, code)
		}
	}
}

// interrupt runs hactl cluster once, calls do at each of the points in turn, and returns the
// exit code. A point is a regular expression for an event, written as "HOST: STEP: PHASE KIND",
// or "HOST: STEP: KIND" for the step itself.
func (f *fleetLab) interrupt(t *testing.T, args string, do func(kill func()), points ...string) int {
	t.Helper()
	code := f.follow(t, args, func(event string, kill func()) {
		if len(points) > 0 && regexp.MustCompile(points[0]).MatchString(event) {
			do(kill)
			t.Logf("interrupted at %q", event)
			points = points[1:]
		}
	})
	if len(points) > 0 {
		t.Errorf("hactl cluster %s never reached %q", args, points)
	}
	return code
}

// follow runs hactl cluster once, passes each event to see in the form of a point, and returns the exit code.
func (f *fleetLab) follow(t *testing.T, args string, see func(event string, kill func())) int {
	t.Helper()
	return f.followLines(t, args, func(line string, kill func()) { see(logFleetEvent(t, line), kill) })
}

// followLines is follow for the JSON lines themselves.
func (f *fleetLab) followLines(t *testing.T, args string, see func(line string, kill func())) int {
	t.Helper()
	const killer = "exec 3<&0 </dev/null; (read -r line <&3 && kill -KILL $$) >/dev/null 2>&1 & "
	c, err := f.laptop.Command(t.Context(), "sh", "-c", killer+f.commandLine(t, args+" --yes -o json"))
	if err != nil {
		t.Fatal(err)
	}
	trigger, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, w := io.Pipe()
	defer output.Close()
	c.Stdout, c.Stderr = w, t.Output()
	go func() { w.CloseWithError(c.Run()) }()
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			break
		}
		see(line, func() { fmt.Fprintln(trigger) })
	}
	return c.ProcessState.ExitCode()
}

// logFleetEvent logs a JSON line unless it is routine, and returns it in the form of a point.
func logFleetEvent(t *testing.T, line string) string {
	var e struct{ Type, Time, Host, Step, Phase, Kind, Reason string }
	if err := json.Unmarshal([]byte(line), &e); err != nil || e.Type == "error" {
		fmt.Fprint(t.Output(), line)
	}
	text := e.Host + ": " + e.Step + ": " + strings.TrimSpace(e.Phase+" "+e.Kind)
	routine := e.Phase != "" || e.Kind == "started" || e.Step == "connect" || e.Step == "node facts"
	if e.Type == "event" && (!routine || e.Kind == "failed") {
		fmt.Fprintf(t.Output(), "%.19s %s %s\n", e.Time, text, e.Reason)
	}
	return text
}
