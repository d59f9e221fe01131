package plan

import (
	"testing"

	"github.com/hactl/hactl/internal/state"
)

// A recovery that commit bf797ac has begun is known by the digest of these bytes.
func TestReleasedRecoveryMarks(t *testing.T) {
	const plain = "hactl cluster recover will check this node.\n"
	for want, from := range map[string]Snapshot{
		plain: {},
		plain + "It restores the snapshot with the SHA-256 0a1b.\n": {File: "snapshot", SHA256: "0a1b"},
	} {
		got := from.mark()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if state.UncheckedFile != "/var/lib/kubelet/hactl-unchecked" {
		t.Errorf("the mark has moved to %s", state.UncheckedFile)
	}
}
