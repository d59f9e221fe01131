package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

// board is the state of the current stage, which the displays for people share.
type board struct {
	stage               string
	began               time.Time
	steps, done, failed int
	running             map[string]*activity // by host
}

// activity is what a host is doing. Without a step, the run waits for the cluster on its behalf.
type activity struct {
	host, step, detail string
	since              time.Time
}

func beginsStage(e cluster.Event) bool { return e.Host == "" }

func endsStep(e cluster.Event) bool {
	return e.Phase == "" && (e.Kind == workflow.Finished || e.Kind == workflow.Failed)
}

func (b *board) update(e cluster.Event) {
	switch {
	case beginsStage(e):
		going := map[string]*activity{} // steps that this stage does not wait for
		maps.Copy(going, b.running)
		maps.DeleteFunc(going, func(_ string, a *activity) bool { return a.step == "" })
		*b = board{stage: e.Step, began: e.At, steps: e.Steps + len(going), running: going}
	case b.stage == "":
	case endsStep(e):
		delete(b.running, e.Host)
		if e.Kind == workflow.Failed {
			b.failed++
		} else {
			b.done++
		}
	case e.Phase == "" && e.Kind == workflow.Started:
		maps.DeleteFunc(b.running, func(_ string, a *activity) bool { return a.step == "" })
		b.running[e.Host] = &activity{host: e.Host, step: e.Step, since: e.At}
	case e.Kind == workflow.Started, e.Kind == workflow.Progress:
		if b.running[e.Host] == nil {
			b.running[e.Host] = &activity{host: e.Host, since: e.At}
		}
		b.running[e.Host].detail = textfile.Foreign(cmp.Or(e.Reason, e.Phase))
	}
}

// routine reports whether the stage only precedes a plan, and leaves no lines unless it fails.
func (b *board) routine() bool {
	return b.connects() || b.stage == "observe" || b.stage == cluster.SendStage
}

// connects reports whether hosts are being connected. The result of the command names those that fail.
func (b *board) connects() bool { return b.stage == "connect" }

func (b *board) summary(now time.Time) string {
	text := fmt.Sprintf("%-39s %7s  %d of %d steps", b.stage, duration(now.Sub(b.began)), b.done, b.steps)
	if b.failed > 0 {
		text += fmt.Sprintf(", %d failed", b.failed)
	}
	return text
}

// rows returns a line for each busy host, the slowest first.
func (b *board) rows(now time.Time) (lines []string) {
	slowest := func(x, y *activity) int {
		return cmp.Or(x.since.Truncate(time.Second).Compare(y.since.Truncate(time.Second)), cmp.Compare(x.host, y.host))
	}
	for _, a := range slices.SortedFunc(maps.Values(b.running), slowest) {
		lines = append(lines, row(a.host, a.step, now.Sub(a.since), a.detail))
	}
	return lines
}

func outcome(e cluster.Event) string {
	if e.Kind == workflow.Failed {
		return row(e.Host, e.Step, e.Elapsed, "failed: "+e.Reason)
	}
	return row(e.Host, e.Step, e.Elapsed, "done")
}

func row(host, step string, elapsed time.Duration, detail string) string {
	return strings.TrimRight(fmt.Sprintf("  %-12s %-24s %7s  %s", host, step, duration(elapsed), detail), " ")
}

func duration(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", max(d, 0).Seconds())
	}
	return d.Round(time.Second).String()
}
