package plan

import "testing"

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
	if UncheckedFile != "/var/lib/kubelet/hactl-unchecked" {
		t.Errorf("the mark has moved to %s", UncheckedFile)
	}
}
