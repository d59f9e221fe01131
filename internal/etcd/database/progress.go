package database

import (
	"context"
	"fmt"
	"os"

	"github.com/hactl/hactl/internal/port/wait"
)

// ShowRestore reports the progress of a Restore of about size bytes, until stop is called.
func ShowRestore(ctx context.Context, to Dirs, size int64) (stop func()) {
	return showGrowth(ctx, "restored", file(to.Data), size)
}

func showGrowth(ctx context.Context, verb, file string, size int64) (stop func()) {
	return wait.Show(ctx, func() string {
		info, err := os.Stat(file)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("%s %d of %d MiB", verb, min(info.Size(), size)>>20, size>>20)
	})
}
