package cluster

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	frameInterval = 250 * time.Millisecond
	// maxWarnings is how many different warnings are shown at the end, and mostWarned how many hosts one names.
	maxWarnings = 20
	mostWarned  = 6
)

// display is one way to show progress. Its methods are called one at a time.
type display interface {
	event(cluster.Event)
	tick(now time.Time)
	// say writes a line that stays.
	say(text string)
	// flush ends the current stage, so that other output can follow.
	flush(now time.Time)
}

// view shows a run: live on a terminal, as plain lines elsewhere, or as JSON. In text, the
// warnings come last, each once for all of its hosts.
type view struct {
	mu      sync.Mutex
	display display
	isJSON  bool
	stop    chan struct{}

	warnings []*warning
	// complete gives the commands in a warning their flags.
	complete func(string) string
}

func newView(s cli.Streams, format string) *view {
	v := &view{isJSON: format == render.JSON, stop: make(chan struct{})}
	v.complete = func(text string) string { return text }
	switch columns, _ := terminalSize(s.Err); {
	case v.isJSON:
		v.display = jsonLines{s.Out}
	case columns > 0:
		v.display = &live{out: s.Err, size: func() (int, int) { return terminalSize(s.Err) }}
	default:
		v.display = &plain{out: s.Err}
	}
	go func() {
		for clock := time.Tick(frameInterval); ; {
			select {
			case now := <-clock:
				v.locked(func() { v.display.tick(now) })
			case <-v.stop:
				return
			}
		}
	}()
	return v
}

// terminalSize returns zeros for anything but a terminal that can move its cursor.
func terminalSize(w io.Writer) (columns, rows int) {
	if f, ok := w.(*os.File); ok && os.Getenv("TERM") != "dumb" {
		columns, rows, _ = term.GetSize(int(f.Fd()))
	}
	return columns, rows
}

func (v *view) locked(do func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	do()
}

func (v *view) Event(e cluster.Event) {
	v.locked(func() {
		switch {
		case !v.isJSON && e.Code == cluster.LongTransfer:
			v.display.say(e.Reason)
		case v.isJSON || e.Kind != workflow.Warning:
			v.display.event(e)
		default:
			v.warnings = addWarning(v.warnings, e)
		}
	})
}

func (v *view) Flush() { v.locked(func() { v.display.flush(time.Now()) }) }

func (v *view) Interrupted() {
	v.locked(func() { v.display.say("Interrupted: the running steps finish first. Press Ctrl-C again to leave now.") })
}

func (v *view) Close() {
	close(v.stop)
	v.Flush()
	v.locked(func() {
		for i, w := range v.warnings {
			if i == maxWarnings {
				v.display.say(fmt.Sprintf("and %d more warnings; --output json has all", len(v.warnings)-i))
				break
			}
			v.display.say(v.complete(w.String()))
		}
	})
}

// jsonLines writes every event, with its host and step.
type jsonLines struct{ out io.Writer }

func (j jsonLines) event(e cluster.Event) {
	render.WriteHostEvent(j.out, e.Host, e.Step,
		workflow.Event{Phase: e.Phase, Kind: e.Kind, At: e.At, Elapsed: e.Elapsed, Reason: e.Reason, Code: e.Code})
}

func (jsonLines) tick(time.Time)  {}
func (jsonLines) say(string)      {}
func (jsonLines) flush(time.Time) {}
