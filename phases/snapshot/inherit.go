package snapshot

import (
	"context"
	"errors"

	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/disk"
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
