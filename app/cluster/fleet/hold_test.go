package fleet

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestHoldLapsesBeforeTheHostSaysSo(t *testing.T) {
	for pause, want := range map[time.Duration]bool{heartbeat: false, nodeinfo.HeartbeatLimit - heartbeat: true} {
		_, input := io.Pipe()
		h := &hold{input: input}
		h.running, h.end = context.WithCancelCause(t.Context())
		h.lastBeat.Store(new(time.Now().Add(-pause)))
		if got := h.hasLapsed(); got != want {
			t.Errorf("lapsed after %s without a heartbeat: %t", pause, got)
		}
	}
}
