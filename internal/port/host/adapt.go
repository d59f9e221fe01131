package host

import (
	"context"

	"github.com/hactl/hactl/internal/ports"
)

// AsFiles adapts files for hactl's internal packages, which cannot import this one.
func AsFiles(files Files) ports.Files { return adaptedFiles{files} }

// AsMachine is AsFiles for a whole host.
func AsMachine(h Host) ports.Machine { return adaptedHost{adaptedFiles{h}, h} }

type adaptedFiles struct{ Files }

func (f adaptedFiles) Stat(ctx context.Context, path string) (ports.Info, error) {
	info, err := f.Files.Stat(ctx, path)
	return ports.Info{Mode: info.Mode, Size: info.Size, Changed: info.Changed, Names: info.Names}, err
}

type adaptedHost struct {
	adaptedFiles
	Commands
}
