package cluster

import (
	"context"
	"io"
	"os"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// checkNew refuses a path that exists, before any work is done.
func checkNew(name string) error {
	if _, err := os.Lstat(name); err == nil {
		return phases.CodeUsage.Fault(name+" already exists", nil, "remove it, or choose another name")
	}
	return nil
}

// createFile writes a private file that appears only once it is complete. The name is absolute.
func createFile(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := checkNew(name); err != nil {
		return err
	}
	local := host.NewLocal("")
	defer local.Close()
	return local.Create(ctx, name, 0o600, write)
}
