package fleet

import (
	"cmp"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	heartbeat = nodeinfo.HeartbeatLimit / 6
	// maxPause is the longest time between two heartbeats after which a hold still counts.
	maxPause = nodeinfo.HeartbeatLimit - 2*heartbeat
)

// hold is one running hactl node hold.
type hold struct {
	input    *io.PipeWriter
	running  context.Context // its cause says why the command has ended
	end      context.CancelCauseFunc
	lastBeat atomic.Pointer[time.Time]
}

// startHold returns once a host has given its lock to the holder.
func startHold(ctx context.Context, host *Host, holder string) (*hold, error) {
	beats, input := io.Pipe()
	h := &hold{input: input}
	h.running, h.end = context.WithCancelCause(context.WithoutCancel(ctx))
	held := make(chan struct{})
	confirm := sync.OnceFunc(func() { close(held) })
	call := Call{Argv: []string{"hactl", "node", "hold", "--holder", holder}, Stdin: beats, Harmless: true}
	call.Events = func(e Event) {
		if e.Kind == workflow.Finished {
			confirm()
		}
	}
	go func() {
		_, err := host.Run(h.running, call)
		_ = input.Close()
		h.end(cmp.Or(err, remote.ErrDisconnected))
	}()
	select {
	case <-held:
		h.lastBeat.Store(new(time.Now()))
		go h.beat()
		return h, nil
	case <-ctx.Done():
		h.release()
	case <-time.After(queryTimeout):
		h.end(remote.ErrSilent)
	case <-h.running.Done():
	}
	return nil, context.Cause(h.running)
}

func (h *hold) beat() {
	for {
		select {
		case <-h.running.Done():
			return
		case now := <-time.After(heartbeat):
			if h.hasLapsed() {
				return
			}
			h.lastBeat.Store(&now)
			_, _ = h.input.Write([]byte{'\n'}) // fails only after the end
		}
	}
}

// hasLapsed reports whether the host may have let go. It ends a hold whose heartbeats have paused: a process that
// wakes up would learn that from the host only after its next change.
func (h *hold) hasLapsed() bool {
	if since(*h.lastBeat.Load()) > maxPause {
		_ = h.input.Close()
		h.end(remote.ErrDisconnected)
	}
	return h.running.Err() != nil
}

// release waits for the command's end, so that the next run finds the lock free.
func (h *hold) release() {
	_ = h.input.Close()
	select {
	case <-h.running.Done():
	case <-time.After(cleanupTimeout):
		h.end(nil)
	}
}
