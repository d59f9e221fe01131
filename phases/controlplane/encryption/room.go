package encryption

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// etcd keeps the previous revision of each rewritten Secret until a compaction. If the quota
// does not allow for both, the Secrets are rewritten in batches, each of which reuses the pages
// that the compaction after the previous one has freed.

const (
	// growth is how many times its own size a batch may add to the database: writes and
	// compactions copy the pages that they change.
	growth = 4
	// roomPerBatch is how many times its size a batch needs in room, so that half stays for later ones.
	roomPerBatch = 2 * growth
	// leastBatch is the size of the smallest batch with which a change begins, in bytes.
	leastBatch = 3 << 20
	// scatter is how many times the largest Secret is added to that. It needs adjacent free pages,
	// so the database keeps growing for some batches.
	scatter = 12
	// rewriting completes "etcd has too little room to".
	rewriting = "rewrite the Secrets"
)

// Space measures and frees the database that holds the Secrets.
type Space interface {
	Health(ctx context.Context) (etcd.Report, error)
	// Compact discards all superseded revisions.
	Compact(ctx context.Context) error
	// CompactInSteps does the same in steps, each of which copies about that many bytes of a directory.
	CompactInSteps(ctx context.Context, dir string, bytes int64) error
}

// room measures by how many bytes the database may grow.
func (t *Task) room(ctx context.Context, measure func(etcd.Report) int64) (int64, error) {
	r, err := t.Space.Health(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the size of the datastore: %w", err)
	}
	return measure(r), capacity.CheckAlarm(r)
}

// checkQuota refuses to begin a change whose batches would not fit. If there will be several, it
// compacts etcd and measures again: the first compaction copies the Secrets of the last minutes
// that share a page with a superseded revision.
func (t *Task) checkQuota(ctx context.Context, stale staleSecrets) error {
	if len(stale.sizes) == 0 {
		return nil
	}
	need := roomPerBatch*min(stale.stored(), leastBatch) + scatter*slices.Max(stale.sizes)
	room, err := t.room(ctx, capacity.Room)
	if err == nil && room >= need && room/roomPerBatch < stale.stored() {
		workflow.Report(ctx, "etcd discards superseded revisions")
		if err := t.Space.CompactInSteps(ctx, Secrets, room/roomPerBatch); err != nil {
			return faults.CodeUnsafe.Fault("the Secrets fit into etcd's quota only in batches, and etcd cannot be compacted between them", err,
				"allow the API server's user to compact etcd, or raise --quota-backend-bytes of each member")
		}
		need /= 2 // the batches reuse the pages that it has added
		room, err = t.room(ctx, capacity.Room)
	}
	if err == nil && room < need {
		return capacity.Short(rewriting, room, need)
	}
	return err
}

// checkDisk runs on each control plane before the Secrets are rewritten: none sees the disks of the others.
func (t *Task) checkDisk(ctx context.Context, stale staleSecrets) error {
	return capacity.CheckDisk(ctx, t.Host, "rewriting the Secrets", stale.stored())
}

// stored returns how many bytes the Secrets take in the database.
func (s staleSecrets) stored() (sum int64) {
	for _, size := range s.sizes {
		sum += size
	}
	return sum
}

// split returns the first Secrets that have at most that many bytes together, and the others.
func (s staleSecrets) split(bytes int64) (batch, rest staleSecrets) {
	n := 0
	for ; n < len(s.sizes) && s.sizes[n] <= bytes; n++ {
		bytes -= s.sizes[n]
	}
	return staleSecrets{s.names[:n], s.sizes[:n]}, staleSecrets{s.names[n:], s.sizes[n:]}
}

// rewriteInBatches never lets the database reach its quota. Refusal says why single Secrets were
// not rewritten; err ends the run.
func (t *Task) rewriteInBatches(ctx context.Context, stale staleSecrets) (refusal, err error) {
	for all := len(stale.names); ; {
		room, err := t.room(ctx, capacity.RoomLeft)
		if err != nil {
			return nil, err
		}
		if need := growth * stale.sizes[0]; room < need {
			return nil, capacity.Short(rewriting, room, need)
		}
		batch, rest := stale.split(max(room/roomPerBatch, stale.sizes[0]))
		switch err := rewriteAll(ctx, t.API, batch); {
		case errors.Is(err, etcd.ErrNoSpace):
			return nil, capacity.Full()
		case timedOut(err), ctx.Err() != nil:
			return nil, errors.Join(err, context.Cause(ctx))
		case err != nil:
			refusal = err
		}
		if stale = rest; len(stale.names) == 0 {
			return refusal, nil
		}
		workflow.Report(ctx, fmt.Sprintf("%d of %d; etcd discards their previous revisions", all-len(stale.names), all))
		if err := t.Space.Compact(ctx); err != nil {
			return nil, faults.CodeFailed.Fault("etcd has no room for more Secrets without a compaction", err,
				"API servers compact it within ten minutes: run the same command again then")
		}
	}
}
