package requirements

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"k8s.io/utils/cpuset"

	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// Measure returns the resources of a machine. It changes nothing.
func Measure(ctx context.Context, h host.Host) nodeinfo.Resources {
	r := OfKernel(ctx, h)
	// Afterwards, the installation itself may have taken the space.
	if nodefiles.Program(ctx, h, "kubelet", kubeletunit.ProgramDirs()) == "" {
		free, size, _ := disk.Space(ctx, h, imageDir)
		r.FreeMiB, r.DiskMiB = int(free>>20), int(size>>20)
		r.OwnThresholds = hasOwnThresholds(ctx, h)
	}
	return r
}

// OfKernel is Measure without the disk.
func OfKernel(ctx context.Context, files host.Files) (r nodeinfo.Resources) {
	allowed, _ := cpuset.Parse(field(ctx, files, "/proc/self/status", "Cpus_allowed_list:", 1))
	kib, _ := strconv.Atoi(field(ctx, files, "/proc/meminfo", "MemTotal:", 1))
	r.CPUs, r.MemoryMiB = allowed.Size(), kib>>10
	unified, notUnified := files.ReadFile(ctx, "/sys/fs/cgroup/cgroup.controllers")
	r.CgroupV1 = notUnified != nil && nodefiles.Any(ctx, files, "/sys/fs/cgroup/cpu/tasks")
	for _, name := range []string{"cpu", "cpuset", "memory", "pids"} {
		offInV2 := notUnified == nil && !slices.Contains(strings.Fields(string(unified)), name)
		offInV1 := r.CgroupV1 && field(ctx, files, "/proc/cgroups", name, 3) == "0"
		if offInV1 || offInV2 {
			r.MissingControllers = append(r.MissingControllers, name)
		}
	}
	return r
}

// field returns a column of the line that begins with a key, or "".
func field(ctx context.Context, files host.Files, file, key string, column int) string {
	text, _ := files.ReadFile(ctx, file)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > column && fields[0] == key {
			return fields[column]
		}
	}
	return ""
}
