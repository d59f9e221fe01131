package database

import (
	"context"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// Verify reads every page of a bbolt file that holds data. The error wraps ErrDamaged only if the
// file is damaged, not if it is in use, cannot be opened, or ctx has ended.
func Verify(ctx context.Context, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	// A damaged page can point outside the mapped file. For the same reason, bbolt's own check is not
	// used: it runs in a goroutine whose panic would end the process.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	err = view(file, func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return walk(ctx, b) })
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func walk(ctx context.Context, b *bbolt.Bucket) error {
	return b.ForEach(func(key, value []byte) error {
		if value == nil && b.Bucket(key) != nil {
			return walk(ctx, b.Bucket(key))
		}
		return ctx.Err()
	})
}
