// Package ports has the small interfaces through which the packages of internal/ reach a machine. They lie below
// internal/port/host, whose AsFiles and AsMachine adapt a real one.
package ports

import (
	"context"
	"io/fs"
	"time"
)

// Files reads a machine's files.
type Files interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	// ReadHead reads at most the first most bytes of the file.
	ReadHead(ctx context.Context, path string, most int) ([]byte, error)
	// Stat follows symbolic links.
	Stat(ctx context.Context, path string) (Info, error)
}

// Machine also runs programs that change nothing, and writes files.
type Machine interface {
	Files
	Probe(ctx context.Context, argv ...string) ([]byte, error)
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
}

// Info describes a file or a directory.
type Info struct {
	Mode fs.FileMode
	Size int64
	// Changed is when a file's content was last written.
	Changed time.Time
	// Names are the sorted entries of a directory.
	Names []string
}
