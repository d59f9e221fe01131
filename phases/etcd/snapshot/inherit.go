package snapshot

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
)

// Room returns how many bytes of snapshots CheckRoom admits in a directory, beside the growth of etcd's log. Where the
// free space is not known, that is more than any disk has.
func Room(ctx context.Context, h host.Host, dir string) int64 {
	const tooMuch = 1 << 60
	shortage, isKnown := errors.AsType[*disk.Shortage](CheckRoom(ctx, h, disk.Need{Dir: dir, Bytes: tooMuch}))
	if !isKnown {
		return tooMuch
	}
	return max(tooMuch-shortage.Missing()-disk.EtcdLog, 0)
}

// Budget returns how many bytes the keyless snapshots of a host may have together: a tenth of their disk, 0 if that is not known.
func Budget(ctx context.Context, h host.Host) int64 {
	const percent = 10
	_, size, err := disk.Space(ctx, h, Dir)
	if err != nil {
		return 0
	}
	return size / 100 * percent
}

// KeylessRoom returns what the keyless snapshots of a host leave of its Budget.
func KeylessRoom(ctx context.Context, h host.Host) int64 {
	room := Budget(ctx, h)
	list, _ := List(ctx, h, Dir) // what cannot be read is not pruned either
	for _, s := range list {
		if s.Keyless {
			room -= s.Size
		}
	}
	return room
}
