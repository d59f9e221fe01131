package host

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/config/textfile"
)

// A snapshot may be too large for ReadFile, but a dry run can still open and remove it.
func TestLargeFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "snapshot")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, maxFileSize+1)); err != nil {
		t.Fatal(err)
	}
	o := NewOverlay(NewLocal(""))
	var size *textfile.SizeError
	if _, err := o.ReadFile(t.Context(), file); !errors.As(err, &size) {
		t.Errorf("ReadFile: %v, want a SizeError", err)
	}
	f, err := o.Open(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.ReadAt(make([]byte, 1), maxFileSize)
	if err := errors.Join(err, f.Close(), o.Remove(t.Context(), file)); err != nil {
		t.Error(err)
	}
}
