package database

import (
	"testing"
	"time"
)

// A watch from a revision in the future stays silent, so a client such as kube-proxy would keep its old rules.
func TestEachRestoreIsAheadOfWhatClientsHaveSeen(t *testing.T) {
	now := time.Date(2027, 1, 3, 14, 0, 0, 0, time.UTC)
	restore := func(last int64, after time.Duration) int64 {
		now = now.Add(after)
		return last + int64(bumpFrom(last, now))
	}
	saved := restore(5000, 0) + 100
	beforeGoingBack := saved + 100
	seen := restore(saved, 2*time.Minute) + 50_000
	if undone := restore(beforeGoingBack, 2*time.Minute); undone <= seen {
		t.Errorf("the undo begins at revision %d, but clients have seen %d", undone, seen)
	}
	if next := restore(seen, -24*time.Hour); next < seen+RevisionBump {
		t.Errorf("with a clock that is behind, revision %d follows %d", next, seen)
	}
}
