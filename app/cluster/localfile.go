package cluster

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// checkNew refuses a path that exists, before any work is done.
func checkNew(name string) error {
	if _, err := os.Lstat(name); err == nil {
		return faults.CodeUsage.Fault(name+" already exists", nil, "remove it, or choose another name")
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

// makePrivate takes the rights of other users from a regular file, if it exists.
func makePrivate(name string) error {
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return os.Chmod(name, info.Mode().Perm()&^0o077)
}
