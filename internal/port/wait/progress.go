package wait

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/workflow"
)

// progressInterval is the time between two reports of progress.
const progressInterval = 2 * time.Second

// Show reports each new text of status, which is called every few seconds from another
// goroutine, until stop is called. An empty text is not reported.
func Show(ctx context.Context, status func() string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for last := ""; ; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(progressInterval):
			}
			if text := status(); text != "" && text != last {
				workflow.Report(ctx, text)
				last = text
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

// untilStalled returns a context that ends after limit without progress.
func (c Condition) untilStalled(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stalled := time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	last := ""
	stop := Show(ctx, func() string {
		text := c.Progress(ctx)
		if text == "" || text == last {
			return ""
		}
		last = text
		stalled.Reset(limit)
		return describe(c.What, text)
	})
	return ctx, func() { cancel(nil); stop(); stalled.Stop() }
}
