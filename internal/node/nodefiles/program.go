package nodefiles

import (
	"context"
	"path"

	"github.com/hactl/hactl/internal/port/host"
)

// Program returns the path of a program, "" if it is in none of the directories.
// Relative directories are ignored.
func Program(ctx context.Context, files host.Files, name string, dirs []string) string {
	for _, dir := range dirs {
		if !path.IsAbs(dir) {
			continue
		}
		file := path.Join(dir, name)
		info, err := files.Stat(ctx, file)
		if err == nil && info.Mode.IsRegular() && info.Mode&0o111 != 0 {
			return file
		}
	}
	return ""
}
