package wait_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

func TestLimitCountsFromLastProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, shown := time.Now(), ""
		ctx := workflow.Reporting(t.Context(), "copy", func(e workflow.Event) { shown = e.Reason }, time.Now)
		err := wait.For(ctx, time.Minute, wait.Condition{
			What:     "it is copied",
			Check:    func(context.Context) (bool, string, error) { return false, "", nil },
			Progress: func(context.Context) string { return min(time.Since(began), time.Hour).String() },
		})
		var late *wait.TimeoutError
		if took := time.Since(began); !errors.As(err, &late) || took != time.Hour+time.Minute {
			t.Errorf("after %s: %v", took, err)
		}
		if shown != "waiting until it is copied: 1h0m0s" {
			t.Errorf("the last report is %q", shown)
		}
	})
}
