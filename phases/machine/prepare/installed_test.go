package prepare

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

// lateWriter is a host on which a file stays open until the first attempt to run a program.
type lateWriter struct {
	host.Host
	file *os.File
}

func (h lateWriter) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	defer h.file.Close()
	return h.Host.Probe(ctx, argv...)
}

func TestWaitsForABinaryThatIsStillOpen(t *testing.T) {
	file, err := os.OpenFile(filepath.Join(t.TempDir(), "runc"), os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteString("#!/bin/sh\necho runc 1.5\n"); err != nil {
		t.Fatal(err)
	}
	task := Task{Host: lateWriter{&host.Local{}, file}}
	if words, err := task.printVersion(t.Context(), file.Name()); err != nil || !slices.Equal(words, []string{"runc", "1.5"}) {
		t.Errorf("got %q, %v", words, err)
	}
}
