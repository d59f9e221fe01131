package fleet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
)

func TestCommandsWaitForAFreeSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &Host{conn: struct{ remote.Conn }{}, sessions: make(chan struct{}, mostSessions)}
		var open, done atomic.Int32
		Each(make([]int, 30), func(int) {
			_ = h.use(t.Context(), func(remote.Conn) error {
				if open.Add(1) >= 10 {
					t.Error("sshd could refuse this session")
				}
				time.Sleep(time.Second)
				open.Add(-1)
				done.Add(1)
				return nil
			})
		})
		if done.Load() != 30 {
			t.Errorf("only %d commands have run", done.Load())
		}
	})
}
