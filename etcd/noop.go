package etcd

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
)

const (
	// noOpKey is a key that nobody writes.
	noOpKey = "/hactl.io/no-op"
	// noOpsInFlight lets several entries share a write to the disk.
	noOpsInFlight = 16
)

// AppendNoOps adds n entries to the raft log that change neither data nor the revision. A member
// writes a raft snapshot after every --snapshot-count entries; etcd has no call that asks for one.
func (c *Client) AppendNoOps(ctx context.Context, n int) error {
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(noOpsInFlight)
	for range n {
		requests.Go(func() error {
			ctx, cancel := c.bounded(ctx, c.limit)
			defer cancel()
			_, err := c.etcd.Delete(ctx, noOpKey)
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return fmt.Errorf("append to the log of etcd: %w", err)
	}
	return nil
}
