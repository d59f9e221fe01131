package nodeinfo_test

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// This is what commit 7b74339 stores until all hosts have followed a move.
func TestReleasedMoves(t *testing.T) {
	const stored = `[{"host":"cp-1","old":"10.0.0.11","new":"10.1.0.11","member":true},{"old":"10.0.0.100","new":"10.1.0.100"}]`
	want := []nodeinfo.Move{
		{Host: "cp-1", Old: netip.MustParseAddr("10.0.0.11"), New: netip.MustParseAddr("10.1.0.11"), Member: true},
		{Old: netip.MustParseAddr("10.0.0.100"), New: netip.MustParseAddr("10.1.0.100")},
	}
	var got []nodeinfo.Move
	err := json.Unmarshal([]byte(stored), &got)
	if err != nil || !slices.Equal(got, want) || nodeinfo.MovesFile != "/var/lib/hactl/moves.json" {
		t.Errorf("%s has %v: %v", nodeinfo.MovesFile, got, err)
	}
}
