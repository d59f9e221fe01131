package database

import (
	"context"
	"os"

	"go.etcd.io/bbolt"
)

// Change is one revision of a key. Its bytes are valid only while it is visited.
type Change struct {
	Revision   int64
	Key, Value []byte
	Deleted    bool
}

// Changes calls visit for each change that a member has stored, also for those that only its log has, oldest first.
// It reads a copy in ScratchDir, so the member may run as long as it has no quorum.
func Changes(ctx context.Context, from Dirs, visit func(Change)) error {
	db, err := NewScratch()
	if err != nil {
		return err
	}
	defer db.Close()
	if err := Copy(ctx, from, db); err != nil {
		return err
	}
	return view(pathOf(db), func(tx *bbolt.Tx) error {
		return scan(tx, func(r record) error {
			visit(Change{Revision: r.revision, Key: r.key, Value: r.value, Deleted: r.deleted})
			return ctx.Err()
		})
	})
}

// Size returns the bytes of a member's database, zero if it has none.
func Size(dataDir string) int64 {
	info, err := os.Stat(file(dataDir))
	if err != nil {
		return 0
	}
	return info.Size()
}
