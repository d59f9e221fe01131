//go:build linux

package main

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/port/wait"
)

// waitFor calls try until it succeeds, for at most the limit. The error contains
// that of the last call. The parameter what completes "waiting until …".
func waitFor(ctx context.Context, limit time.Duration, what string, try func(context.Context) error) error {
	return wait.For(ctx, limit, wait.Condition{What: what, Check: func(ctx context.Context) (bool, string, error) {
		err := try(ctx)
		if err == nil {
			return true, "", nil
		}
		return false, err.Error(), nil
	}})
}

// sleep waits for d, or until ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
