package host

import (
	"context"
	"io/fs"
	"os/exec"
	"syscall"
)

// NewMemory returns a machine in memory: an Overlay over a machine with an
// empty root directory, without programs and mounts. It has no Services.
func NewMemory() *Overlay { return NewOverlay(nothing{}) }

// nothing implements the methods that an Overlay calls on its base.
type nothing struct{ Host }

// Stat finds only the root directory.
func (nothing) Stat(_ context.Context, path string) (Info, error) {
	if path == "/" {
		return Info{Mode: fs.ModeDir | 0o755, Names: []string{}}, nil
	}
	return Info{}, &fs.PathError{Op: "stat", Path: path, Err: syscall.ENOENT}
}

// ReadFile finds no file.
func (n nothing) ReadFile(ctx context.Context, path string) ([]byte, error) {
	if _, err := n.Stat(ctx, path); err != nil {
		return nil, err
	}
	return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EISDIR}
}

// ReadHead finds no file.
func (n nothing) ReadHead(ctx context.Context, path string, _ int) ([]byte, error) {
	return n.ReadFile(ctx, path)
}

func (n nothing) Open(ctx context.Context, path string) (File, error) {
	_, err := n.ReadFile(ctx, path)
	return nil, err
}

// Probe finds no program.
func (nothing) Probe(_ context.Context, argv ...string) ([]byte, error) {
	return nil, &exec.Error{Name: argv[0], Err: exec.ErrNotFound}
}

// MountPoints finds none.
func (nothing) MountPoints(context.Context, string) ([]string, error) { return nil, nil }
