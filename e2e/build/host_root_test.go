//go:build linux && root

package build

import (
	"context"
	"errors"
	"testing"
)

func TestInterruptionDoesNotBlameTheHost(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := InspectHost(ctx); !errors.Is(err, context.Canceled) || errors.Is(err, ErrHost) {
		t.Errorf("got %v, want only the interruption", err)
	}
}
