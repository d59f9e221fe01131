package status

import (
	"context"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestSearchForFailingPodsThatRanOutOfTimeIsIncomplete(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		m := app.NewMachine(w.Ports(), false)
		defer m.Close()
		ended, end := context.WithCancel(t.Context())
		end()
		for ctx, isLate := range map[context.Context]bool{t.Context(): false, ended: true} {
			x := &session{m: m}
			x.signalsCheck().readNodes(ctx, m.DialAPI(m.Host, "", app.AdminKubeconfigs), nil)
			if x.late.Load() != isLate {
				t.Errorf("late: got %t, want %t", x.late.Load(), isLate)
			}
		}
	})
}
