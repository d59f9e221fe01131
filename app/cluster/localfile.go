package cluster

import (
	"bytes"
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

// HasPassphrase reports whether a local snapshot is encrypted with a passphrase.
func HasPassphrase(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	head, _ := io.ReadAll(io.LimitReader(f, 8<<10))
	return bytes.Contains(head, []byte("\nage-encryption.org/v1\n-> scrypt "))
}
