package snapshot

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// marginPercent of a disk stay free above the kubelet's threshold, but at most maxMargin bytes: five points
	// of a large disk are so much that it would go without a backup while it is far from any eviction.
	marginPercent = 5
	maxMargin     = 2 << 30
	// unwatchedPercent stay free of a disk on which no kubelet has a threshold.
	unwatchedPercent = 10
)

// CheckRoom returns a fault with a *disk.Shortage if snapshots or a rehearsal with these needs would bring a disk
// of this machine near the threshold at which its kubelet evicts pods, or if it is there already.
func CheckRoom(ctx context.Context, h host.Host, needs ...disk.Need) error {
	return checkSparing(ctx, h, needs, func(d watchedDisk) int64 {
		if d.threshold == 0 {
			return d.size / 100 * unwatchedPercent
		}
		return d.threshold + min(d.size/100*marginPercent, maxMargin)
	})
}

// CheckEviction is CheckRoom for a snapshot that a user asks for, maybe as the last chance of a backup. It refuses
// only one that does not fit, or that would make the kubelet begin to evict pods.
func CheckEviction(ctx context.Context, h host.Host, needs ...disk.Need) error {
	return checkSparing(ctx, h, needs, func(d watchedDisk) int64 {
		if d.free < d.threshold {
			return 0
		}
		return d.threshold
	})
}

// checkScratch is CheckRoom for the temporary copy of a database.
func checkScratch(ctx context.Context, h host.Host, size int64) error {
	return CheckRoom(ctx, h, disk.Need{Dir: database.ScratchDir, Bytes: withMargin(size)})
}

// watchedDisk is a file system, in bytes. Below the threshold, the kubelet evicts pods.
type watchedDisk struct{ free, size, threshold int64 }

func checkSparing(ctx context.Context, h host.Host, needs []disk.Need, spare func(watchedDisk) int64) error {
	thresholds := evictionThresholds(ctx, h)
	needs = slices.Clone(needs)
	for i, n := range needs {
		if free, size, err := disk.Space(ctx, h, n.Dir); err == nil { // CheckSpace skips it, too
			needs[i].Spare = spare(watchedDisk{free: free, size: size, threshold: thresholds[size]})
		}
	}
	return disk.CheckSpace(ctx, h, "a snapshot", 0, needs...)
}

// evictionThresholds returns the bytes that this machine's kubelet keeps free, by the size of the file system. The
// size identifies one even through an overlay, and two of the same size only make the limit stricter.
func evictionThresholds(ctx context.Context, h host.Host) map[int64]int64 {
	kubelet := kubeletconf.Read(ctx, h)
	if len(kubelet.Files) == 0 {
		return nil
	}
	thresholds := map[int64]int64{}
	for _, watched := range []struct{ signal, dir string }{
		{kubeletconf.NodeSpace, kubelet.RootDir}, {kubeletconf.ImageSpace, imageDir(ctx, h)},
	} {
		_, size, err := disk.Space(ctx, h, watched.dir)
		if err != nil {
			continue
		}
		hard, soft := kubelet.Thresholds(watched.signal)
		thresholds[size] = max(thresholds[size], requirements.Threshold(hard, size), requirements.Threshold(soft, size))
	}
	return thresholds
}

// imageDir returns the usual directory of containerd, CRI-O or Docker. Images elsewhere count as being beside it.
func imageDir(ctx context.Context, files host.Files) string {
	for _, dir := range []string{"/var/lib/containerd", "/var/lib/containers", "/var/lib/docker"} {
		if _, err := files.Stat(ctx, dir); err == nil {
			return dir
		}
	}
	return "/var/lib"
}
