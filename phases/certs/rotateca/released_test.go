package rotateca

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// This is how commit 675be85 remembers the CAs of earlier rotations, whose snapshots belong to the cluster.
func TestReleasedLineage(t *testing.T) {
	const stored = `{"data":{},"stage":"finish","earlierCAs":["sha256:0a1b","sha256:2c3d"]}`
	h := hosttest.NewMemory()
	if err := h.WriteFile(t.Context(), "/etc/kubernetes/pki/rotation.json", []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := Lineage(t.Context(), h, "/etc/kubernetes/pki"); !slices.Equal(got, []string{"sha256:0a1b", "sha256:2c3d"}) {
		t.Errorf("got %q", got)
	}
}
