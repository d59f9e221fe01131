package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/workflow"
)

// LongTransfer is the code of the event that says how long the uploads will take.
const LongTransfer = "long-transfer"

const (
	// mostTransfers is how many uploads share the operator's link. Dozens starve each other's keepalives.
	mostTransfers = 4
	// rampUp passes before a rate is measured, because ssh takes the first megabytes at once.
	rampUp = 2 * time.Second
	// longTransfer is the remaining time from which the operator is told.
	longTransfer = 20 * time.Second
)

// traffic gives the uploads of a fleet their turns, and measures the operator's link.
type traffic struct {
	mu        sync.Mutex
	transfers []*transfer
	// unlisted counts the hosts whose uploads are still to be added.
	unlisted int
	link     meter
	told     bool
}

// meter measures a rate.
type meter struct {
	began, measuredFrom time.Time
	measured            int64
}

func (m *meter) count(bytes int, now time.Time) {
	switch {
	case m.began.IsZero():
		m.began = now
	case !m.measuredFrom.IsZero():
		m.measured += int64(bytes)
	case now.Sub(m.began) >= rampUp:
		m.measuredFrom = now
	}
}

// rate returns bytes a second, 0 while that is not known.
func (m *meter) rate(now time.Time) float64 {
	if m.measuredFrom.IsZero() || now.Sub(m.measuredFrom) < rampUp {
		return 0
	}
	return float64(m.measured) / now.Sub(m.measuredFrom).Seconds()
}

// transfer is one upload. The fields from running on are guarded by the traffic's lock.
type transfer struct {
	traffic *traffic
	host    *Host
	name    string
	turn    chan struct{} // is closed when it may run

	waits, running bool
	sent, size     int64
	meter          meter
	reported       time.Time
}

func (tr *traffic) add(h *Host, name string) *transfer {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	t := &transfer{traffic: tr, host: h, name: name, turn: make(chan struct{})}
	tr.transfers = append(tr.transfers, t)
	return t
}

// expect says how many further hosts will get what the present ones get.
func (tr *traffic) expect(hosts int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.unlisted = hosts
}

// urgency orders hosts: workers come last.
func urgency(h *Host) int {
	return slices.Index([]spec.Role{spec.ControlPlane, spec.Etcd, spec.LoadBalancer, spec.Worker}, h.Role)
}

// giveTurns needs the lock.
func (tr *traffic) giveTurns() {
	slices.SortStableFunc(tr.transfers, func(a, b *transfer) int { return cmp.Compare(urgency(a.host), urgency(b.host)) })
	free := mostTransfers
	for _, t := range tr.transfers {
		if t.running {
			free--
		}
	}
	for _, t := range tr.transfers {
		if free > 0 && t.waits {
			t.waits, t.running = false, true
			close(t.turn)
			free--
		}
	}
}

// begin waits for the transfer's turn, which it keeps over all attempts.
func (t *transfer) begin(ctx context.Context, offset, size int64) error {
	t.traffic.mu.Lock()
	t.sent = offset
	t.size = size
	t.meter = meter{}
	t.waits = !t.running
	t.traffic.giveTurns()
	waits := t.waits
	t.traffic.mu.Unlock()
	if waits {
		t.report("waiting to send " + t.name)
	}
	select {
	case <-t.turn:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *transfer) end() {
	tr := t.traffic
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.transfers = slices.DeleteFunc(tr.transfers, func(other *transfer) bool { return other == t })
	if len(tr.transfers) == 0 {
		tr.link = meter{}
	}
	tr.giveTurns()
}

// Write counts bytes that have left, and reports them once a second.
func (t *transfer) Write(p []byte) (int, error) {
	tr, now := t.traffic, time.Now()
	tr.mu.Lock()
	t.sent += int64(len(p))
	t.meter.count(len(p), now)
	tr.link.count(len(p), now)
	var progress, notice string
	if now.Sub(t.reported) >= time.Second {
		t.reported = now
		progress = t.describe(now)
		notice = tr.notice(t, now)
	}
	tr.mu.Unlock()
	if notice != "" {
		t.host.fleet.Notify(Event{Kind: workflow.Progress, Host: t.host.Name, Code: LongTransfer, Reason: notice})
	}
	if progress != "" {
		t.report(progress)
	}
	return len(p), nil
}

func (t *transfer) report(text string) {
	t.host.fleet.Notify(Event{Kind: workflow.Progress, Host: t.host.Name, Reason: text})
}

func (t *transfer) describe(now time.Time) string {
	text := fmt.Sprintf("sending %s: %.1f of %.1f MB", t.name, megabytes(t.sent), megabytes(t.size))
	if rate := t.meter.rate(now); rate > 0 {
		text += fmt.Sprintf(", %.2f MB/s, %s left", megabytes(rate), timeFor(t.size-t.sent, rate))
	}
	return text
}

// notice returns, once, what to tell the operator if all uploads together will take long. It needs the lock.
func (tr *traffic) notice(example *transfer, now time.Time) string {
	rate := tr.link.rate(now)
	if tr.told || rate == 0 {
		return ""
	}
	left := int64(tr.unlisted) * example.size
	for _, t := range tr.transfers {
		left += t.size - t.sent
	}
	if timeFor(left, rate) < longTransfer {
		return ""
	}
	tr.told = true
	avoid := "run hactl on a machine near the hosts"
	if example.name == programName {
		avoid += ", or install this version on them from a package"
	}
	return fmt.Sprintf("Sending %s will take about %s: %.0f MB are left, at %.2f MB/s. An interrupted upload continues.\nTo avoid it, %s.",
		example.name, timeFor(left, rate), megabytes(left), megabytes(rate), avoid)
}

func megabytes[T int64 | float64](bytes T) float64 { return float64(bytes) / 1e6 }

func timeFor(bytes int64, rate float64) time.Duration {
	return time.Duration(float64(bytes)/rate) * time.Second
}
