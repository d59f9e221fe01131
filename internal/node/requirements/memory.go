package requirements

import (
	"context"
	"strconv"

	"github.com/hactl/hactl/internal/port/host"
)

// AvailableMiB returns how much memory a new program can get, and false if the kernel does not say.
func AvailableMiB(ctx context.Context, files host.Files) (int, bool) {
	kib, err := strconv.Atoi(field(ctx, files, "/proc/meminfo", "MemAvailable:", 1))
	return kib >> 10, err == nil
}
