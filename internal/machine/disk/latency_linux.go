package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// unnamedFile opens a file without a name, which is gone when it is closed
// (open(2), O_TMPFILE).
func unnamedFile(dir string) (*os.File, error) {
	return os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
}
