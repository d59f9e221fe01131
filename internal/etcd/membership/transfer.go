package membership

import (
	"context"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/disk"
)

// CheckSpace returns a fault unless the database of the reported members fits on this machine.
func (m *Member) CheckSpace(ctx context.Context, r etcd.Report) error {
	if m.Disk == nil {
		return nil
	}
	return disk.CheckSpace(ctx, m.Disk, "the data of etcd", 0,
		disk.Need{Dir: m.DataDir, Bytes: r.LargestSize()}, disk.Need{Dir: m.LogDir, Bytes: disk.EtcdLog})
}

// progress extends a wait while the member receives and loads its data.
func (m *Member) progress() func(context.Context) string {
	return crashlog.NewLoading(m.Files, m.DataDir).Progress
}
