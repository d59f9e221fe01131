package disk_test

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/hactl/hactl/internal/machine/disk"
)

// The disk is measured without a trace: what preflight looks at next must not
// be there because of it.
func TestLatency(t *testing.T) {
	dir := t.TempDir()
	took, err := disk.Latency(t.Context(), dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the file system has no files without names")
	}
	left, readErr := os.ReadDir(dir)
	if err != nil || took <= 0 || readErr != nil || len(left) > 0 {
		t.Errorf("%s, %v; left behind: %v, %v", took, err, left, readErr)
	}
	if _, err := disk.Latency(t.Context(), dir+"/none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of no directory: %v", err)
	}
}
