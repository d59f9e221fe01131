//go:build !linux

package snapshot

import (
	"context"
	"errors"
)

// runIsolated needs the network namespaces of Linux.
func runIsolated(context.Context, string, string, ...string) error { return errors.ErrUnsupported }
