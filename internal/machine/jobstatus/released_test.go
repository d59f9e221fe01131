package jobstatus_test

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// A service of commit 675be85 writes this, and runs on after hactl is replaced.
func TestReleasedFailure(t *testing.T) {
	const stored = `{"first":"2027-01-01T12:00:00Z","last":"2027-01-01T12:05:00Z","error":"refused"}`
	h := hosttest.NewMemory()
	h.Handle("systemctl", func([]string) ([]byte, error) { return []byte("7\n"), nil })
	if err := h.WriteFile(t.Context(), "/tmp/hactl-failing.json", []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	f := jobstatus.Read(t.Context(), outside{h}, "hactl-lb-sync.service")
	if f == nil || f.Last.Sub(f.First) != 5*time.Minute || f.Error != "refused" {
		t.Errorf("got %+v", f)
	}
}
