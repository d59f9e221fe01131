package cluster

import (
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

// maxSilence is how long a log goes without a line while hosts are busy.
const maxSilence = 15 * time.Second

// plain writes a line for each stage and each step that ends, for logs.
type plain struct {
	board
	out  io.Writer
	last time.Time // when a stage began, a step ended, or the busy hosts were listed
}

func (p *plain) event(e cluster.Event) {
	p.update(e)
	if !beginsStage(e) && !endsStep(e) {
		return
	}
	p.last = e.At
	switch {
	case p.routine() && e.Kind != workflow.Failed, p.connects():
	case beginsStage(e):
		p.say(e.Step)
	default:
		p.say(outcome(e))
	}
}

func (p *plain) tick(now time.Time) {
	if now.Sub(p.last) >= maxSilence {
		p.last = now
		for _, line := range p.rows(now) {
			p.say(line + " …")
		}
	}
}

func (p *plain) say(text string) { fmt.Fprintln(p.out, render.Visible(text)) }

func (p *plain) flush(time.Time) { p.board = board{} }
