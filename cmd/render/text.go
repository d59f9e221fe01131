package render

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

// quiet is the shortest time between two progress lines if the output is not a
// terminal.
const quiet = 2 * time.Second

// indentation is the column of the second and further lines of what a phase says.
const indentation = 23

// text writes one line for each top-level phase, with its time. On a terminal the
// line of the running phase is updated; otherwise, progress is written on separate
// lines. Warnings are written at the end.
type text struct {
	out     io.Writer           // as it is
	err     io.Writer           // shown
	lines   io.Writer           // of phases, shown
	raw     io.Writer           // err as it is, for the live line
	visible func(string) string // makes a text visible
	// kubeadm writes lines as kubeadm does: [PHASE] and what happens.
	kubeadm               bool
	terminal, outTerminal Terminal

	mu              sync.Mutex // the clock draws as well
	made, unchanged int        // sub-phases of the running phase
	live            *live
	clock           *time.Ticker
	stopped         chan struct{}
	progressed      time.Time
	warnings        []string
}

// Reword edits all further questions, errors and results, except documents.
func (t *text) Reword(edit func(string) string) {
	visible := t.visible
	t.visible = func(s string) string { return visible(edit(s)) }
	t.err = wrapped{edited{t.raw, t.visible}, t.terminal}
}

func (t *text) Title(title string) {
	if t.kubeadm {
		title = "[" + strings.Replace(title, " ", "] ", 1) // "init of cp-1"
	}
	fmt.Fprintln(t.lines, continued(title, indentation))
}

func (t *text) Event(e workflow.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch e.Kind {
	case workflow.Started:
		if e.Depth == 0 {
			t.made, t.unchanged = 0, 0
		}
		t.show(e, e.Title)
	case workflow.Progress:
		t.progress(e)
	case workflow.Warning:
		t.warnings = append(t.warnings, e.Phase+": "+e.Reason)
	case workflow.Undone:
		t.line(e, "rolled back")
	default:
		t.end(e)
	}
}

// Ask replaces the live line, so that the clock does not overwrite the answer.
func (t *text) Ask(question string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clear()
	fmt.Fprint(t.err, question)
}

// end counts a sub-phase or writes the line of a phase.
func (t *text) end(e workflow.Event) {
	switch {
	case e.Depth > 0 && e.Kind == workflow.Unchanged && !e.Group:
		t.unchanged++
	case e.Depth > 0 && e.Kind == workflow.Finished && !e.Group:
		t.made++
	case e.Depth > 0:
	case e.Kind == workflow.Skipped:
		t.line(e, "skipped    "+e.Reason)
	case e.Kind == workflow.Failed:
		t.line(e, "failed     "+seconds(e.Elapsed))
	case e.Kind == workflow.Unchanged:
		t.line(e, "unchanged  "+seconds(e.Elapsed))
	case e.Group && t.unchanged > 0:
		t.line(e, fmt.Sprintf("done       %s  %d made, %d unchanged", seconds(e.Elapsed), t.made, t.unchanged))
	default:
		t.line(e, "done       "+seconds(e.Elapsed))
	}
}

func (t *text) progress(e workflow.Event) {
	if t.terminal() > 0 {
		t.show(e, e.Reason)
		return
	}
	if e.At.Sub(t.progressed) < quiet {
		return
	}
	t.progressed = e.At
	t.line(e, "…          "+seconds(e.Elapsed)+"  "+e.Reason)
}

// show updates the live line with what the phase does and for how long. A clock
// updates the time while nothing else happens.
func (t *text) show(e workflow.Event, what string) {
	if t.terminal() == 0 {
		return
	}
	t.live = &live{phase: top(e.Phase), what: strings.ReplaceAll(what, "\n", " "), since: time.Now().Add(-e.Elapsed)}
	t.draw()
	if t.clock == nil {
		t.clock = time.NewTicker(time.Second)
		t.stopped = make(chan struct{})
		go t.tick(t.clock.C, t.stopped)
	}
}

// live is the line of the running phase.
type live struct {
	phase, what string
	since       time.Time
}

func (t *text) tick(clock <-chan time.Time, stopped <-chan struct{}) {
	for {
		select {
		case <-stopped:
			return
		case <-clock:
			t.mu.Lock()
			t.draw()
			t.mu.Unlock()
		}
	}
}

func (t *text) draw() {
	width := t.terminal()
	if t.live == nil || width == 0 {
		return
	}
	line := t.visible(fmt.Sprintf("  %-20s %s  %s", t.live.phase, seconds(time.Since(t.live.since)), t.live.what))
	fmt.Fprintf(t.raw, "\r\x1b[K%s", textfile.Cut(line, width-1))
}

// line writes a line that stays.
func (t *text) line(e workflow.Event, what string) {
	t.clear()
	form := "  %-20s %s\n"
	if t.kubeadm {
		form = "[%s] %s\n"
	}
	fmt.Fprintf(t.lines, form, top(e.Phase), continued(strings.TrimRight(what, " "), indentation))
}

func (t *text) clear() {
	if t.live != nil {
		fmt.Fprint(t.raw, "\r\x1b[K")
		t.live = nil
	}
}

// finish stops the clock and shows the warnings.
func (t *text) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.clock != nil {
		t.clock.Stop()
		close(t.stopped)
		t.clock = nil
	}
	t.clear()
	for i, w := range t.warnings {
		if i == 0 {
			fmt.Fprintln(t.err, "\nwarnings:")
		}
		fmt.Fprintln(t.err, "  "+continued(w, 4))
	}
	t.warnings = nil
}

func (t *text) Result(r Result) error {
	t.finish()
	if remarked, ok := r.(Remarked); ok {
		return errors.Join(r.Text(t.out), remarked.Remarks(t.err))
	}
	if _, ok := r.(Document); ok {
		return r.Text(t.out)
	}
	return r.Text(wrapped{edited{t.out, t.visible}, t.outTerminal})
}

func (t *text) Error(x app.Explanation) {
	t.finish()
	fmt.Fprint(t.err, "\n"+x.String())
}

func top(path string) string {
	name, _, _ := strings.Cut(path, "/")
	return name
}

func seconds(d time.Duration) string { return fmt.Sprintf("%5.1fs", d.Seconds()) }
