package disk

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// blockDir has a directory for each disk, partition and mapped device (sysfs(5)).
const blockDir = "/sys/class/block"

// maxStack is how many devices may lie on each other.
const maxStack = 8

// IsEncrypted reports whether a directory, which need not exist, lies on dm-crypt, such as LUKS, also through LVM or
// RAID. The kernel does not know of encryption by a cloud or by the disk itself.
func IsEncrypted(ctx context.Context, h host.Host, dir string) bool {
	all, _ := h.Stat(ctx, blockDir) // without it, nothing is known
	if !slices.ContainsFunc(all.Names, func(device string) bool { return isCrypt(ctx, h, device) }) {
		return false
	}
	d, _, err := usage(ctx, h, dir)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(all.Names, func(device string) bool {
		isSource := d.source == "/dev/"+device || d.source == "/dev/mapper/"+attribute(ctx, h, device, "dm/name")
		return isSource && liesOnCrypt(ctx, h, device, maxStack)
	})
}

// IsInMemory reports whether a directory lies on a tmpfs.
func IsInMemory(ctx context.Context, h host.Host, dir string) bool {
	d, _, err := usage(ctx, h, dir)
	return err == nil && d.source == "tmpfs"
}

func liesOnCrypt(ctx context.Context, files host.Files, device string, depth int) bool {
	if isCrypt(ctx, files, device) {
		return true
	}
	below, _ := files.Stat(ctx, path.Join(blockDir, device, "slaves")) // a partition has none
	return depth > 0 && slices.ContainsFunc(below.Names, func(lower string) bool { return liesOnCrypt(ctx, files, lower, depth-1) })
}

// isCrypt goes by the UUID that cryptsetup gives a device: CRYPT-TYPE-…. Three of its types only detect changes.
func isCrypt(ctx context.Context, files host.Files, device string) bool {
	rest, isMapped := strings.CutPrefix(attribute(ctx, files, device, "dm/uuid"), "CRYPT-")
	kind, _, _ := strings.Cut(rest, "-")
	return isMapped && !slices.Contains([]string{"VERITY", "INTEGRITY", "SUBDEV"}, kind)
}

func attribute(ctx context.Context, files host.Files, device, name string) string {
	data, _ := files.ReadFile(ctx, path.Join(blockDir, device, name)) // only mapped devices have one
	return strings.TrimSpace(string(data))
}
