package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
)

func TestWhenAnAnswerIsCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Fleet{}
		change := func(meanwhile func()) {
			_ = (&Host{fleet: f}).change(t.Context(), func(*remote.Fence) error {
				meanwhile()
				return remote.ErrDisconnected
			})
		}
		want := func(reason string, asked Moment, isCurrent bool) {
			t.Helper()
			if f.IsCurrent(asked) != isCurrent {
				t.Errorf("%s: want current to be %t", reason, isCurrent)
			}
		}
		want("never asked", Moment{}, false)

		before := f.Now()
		var during Moment
		change(func() {
			during = f.Now()
			want("asked before a change that runs", before, false)
			want("asked during a change that runs", during, false)
		})
		want("asked before a change", before, false)
		want("asked during a change", during, false)

		after := f.Now()
		time.Sleep(maxAnswerAge - time.Second)
		want("asked after the last change", after, true)
		time.Sleep(time.Second)
		want("asked before a pause", after, false)
	})
}
