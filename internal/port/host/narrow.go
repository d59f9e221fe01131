package host

import (
	"context"
	"io/fs"
)

// Reader is the part of Files that reads single files.
type Reader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	ReadHead(ctx context.Context, path string, most int) ([]byte, error)
	Stat(ctx context.Context, path string) (Info, error)
}

// Machine is the part of Host that also runs programs that change nothing, and writes files.
type Machine interface {
	Reader
	Probe(ctx context.Context, argv ...string) ([]byte, error)
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
}
