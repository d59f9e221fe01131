package cluster

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

// live redraws the busy hosts below the lines that stay: one for each stage and each failure.
type live struct {
	board
	out   io.Writer
	size  func() (columns, rows int)
	drawn int // lines of the last frame
}

func (l *live) event(e cluster.Event) {
	switch {
	case beginsStage(e):
		running := l.running
		l.flush(e.At)
		l.running = running
	case endsStep(e) && e.Kind == workflow.Failed && !l.connects():
		l.say(outcome(e))
	}
	l.update(e)
}

// tick draws a frame that neither wraps nor scrolls, because the next one could not erase it.
func (l *live) tick(now time.Time) {
	if l.stage == "" {
		return
	}
	columns, height := l.size()
	rows := l.rows(now)
	if room := max(height-3, 0); len(rows) > room {
		rows = append(rows[:room], fmt.Sprintf("  and %d more hosts", len(rows)-room))
	}
	var frame strings.Builder
	frame.WriteString(l.erase())
	for _, line := range append([]string{l.summary(now)}, rows...) {
		fmt.Fprintln(&frame, textfile.Cut(render.Visible(line), columns-1))
		l.drawn++
	}
	fmt.Fprint(l.out, frame.String())
}

func (l *live) say(text string) {
	columns, _ := l.size()
	fmt.Fprintln(l.out, l.erase()+render.Wrap(render.Visible(text), columns))
}

func (l *live) flush(now time.Time) {
	fmt.Fprint(l.out, l.erase())
	if l.stage != "" && !l.routine() {
		l.say(l.summary(now))
	}
	l.board = board{}
}

// erase returns the control sequence that removes the last frame.
func (l *live) erase() (sequence string) {
	if l.drawn > 0 {
		sequence = fmt.Sprintf("\r\x1b[%dA\x1b[J", l.drawn)
	}
	l.drawn = 0
	return sequence
}
