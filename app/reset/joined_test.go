package reset

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/workflow"
)

// TestResetOfKilledJoin: wherever phase etcd-join is killed, a reset leaves no member of this node
// in etcd, which takes only one learner at a time.
func TestResetOfKilledJoin(t *testing.T) {
	var first, last int64 // change of the phase
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		_, _, err := w.Join(t.Context(), apptest.Plane(), func(e workflow.Event) {
			if e.Phase != "etcd-join" {
				return
			}
			if last = w.Changes.Load(); e.Kind == workflow.Started {
				first = last + 1
			}
		})
		if err != nil || last <= first {
			t.Fatalf("changes %d to %d, %v", first, last, app.Explain(err))
		}
	})
	for n := first; n <= last; n++ {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewJoinWorld(t)
			w.Fuse.Store(n)
			w.Dead.Store(true)
			_, _, killed := w.Join(t.Context(), apptest.Plane(), nil)
			w.Fuse.Store(0)
			w.Dead.Store(false)
			in := resetInput()
			in.Ask = func(context.Context, string) (bool, error) { return true, nil }
			if _, err := Reset(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, apptest.Silent); err != nil {
				t.Errorf("killed: %v, reset: %v", killed, app.Explain(err))
			}
			if got := w.Members(); got != "cp-1 voter" {
				t.Errorf("killed: %v, members after the reset: %s", killed, got)
			}
		})
	}
}
