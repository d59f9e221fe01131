package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan"
)

// unlockLocal describes a file of this machine, and prepares the key with which a host opens it.
func unlockLocal(from Snapshot) (Snapshot, error) {
	f, err := os.Open(from.File)
	if err != nil {
		return from, fmt.Errorf("read the snapshot: %w", err)
	}
	defer func() { _ = f.Close() }()
	head, err := io.ReadAll(io.LimitReader(f, plan.SnapshotHead))
	if err != nil {
		return from, fmt.Errorf("read the snapshot: %w", err)
	}
	if from = plan.Describe(from, head); !plan.NeedsUnlock(from) {
		return from, nil
	}
	return plan.Unlock(from, head)
}

// unlockOn is unlockLocal for a file of a host.
func unlockOn(ctx context.Context, h *fleet.Host, file string, from Snapshot) (Snapshot, error) {
	if !plan.NeedsUnlock(from) {
		return from, nil
	}
	head, err := h.Query(ctx, fleet.Call{Argv: []string{"head", "-c", strconv.Itoa(plan.SnapshotHead), "--", file}})
	if err != nil {
		return from, failure.On(h.Name, err)
	}
	return plan.Unlock(from, head)
}
