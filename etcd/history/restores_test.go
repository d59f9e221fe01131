package history

import (
	"testing"
)

func TestHasGivenUp(t *testing.T) {
	restore := func(id string, onDay, toDay int, replaces ...string) RecoveryRecord {
		r := made(id, onDay, replaces...)
		r.SnapshotTime = day(toDay)
		return r
	}
	rebuild := func(id, member string, onDay int, replaces ...string) RecoveryRecord {
		r := made(id, onDay, replaces...)
		r.Member = member
		return r
	}
	first := rebuild("b", "cp-3", 10, "a")
	back := restore("b", 10, 3, "a")
	sql := Records{DatabaseRestore(day(3), day(10))}
	for _, c := range []struct {
		reason string
		list   Records
		id     string
		day    int
		want   bool
	}{
		{reason: "the restored snapshot", list: Records{back}, id: "a", day: 3},
		{reason: "a later one", list: Records{back}, id: "a", day: 5, want: true},
		{reason: "a later one, by a clock that is ahead", list: Records{back}, id: "a", day: 11, want: true},
		{reason: "the new data, by a clock that is behind", list: Records{back}, id: "b", day: 9},
		{reason: "before a lost quorum", list: Records{made("b", 10, "a")}, id: "a", day: 5},
		{reason: "lost hosts have returned", list: Records{made("b", 10, "a")}, id: "a", day: 11, want: true},
		{reason: "their side may have been kept", list: Records{first, rebuild("c", "cp-1", 20, "a", "b")}, id: "a", day: 11},
		{reason: "the other side is rebuilt", list: Records{first, rebuild("c", "cp-3", 20, "a", "b")}, id: "a", day: 11, want: true},
		{reason: "their side is given up again", list: Records{made("b", 10, "a"), made("b", 20, "a")}, id: "a", day: 11, want: true},
		{reason: "from before that split", list: Records{made("b", 10, "a"), made("b", 20, "a")}, id: "a", day: 9},
		{reason: "their side is chosen", list: Records{made("b", 10, "a"), made("a", 20, "b")}, id: "a", day: 11},
		{reason: "the side that is not chosen", list: Records{made("b", 10, "a"), made("a", 20, "b")}, id: "b", day: 11, want: true},
		{reason: "their snapshot is restored", list: Records{first, restore("c", 20, 11, "b")}, id: "a", day: 11},
		{reason: "the restore is undone", list: Records{back, restore("c", 20, 9, "a", "b")}, id: "a", day: 5},
		{reason: "between a restore and its undoing", list: Records{back, restore("c", 20, 9, "a", "b")}, id: "b", day: 15, want: true},
		{reason: "given up by the first of two", list: Records{back, restore("c", 20, 15, "b")}, id: "a", day: 5, want: true},
		{reason: "given up in SQL", list: sql, id: DatabaseID, day: 5, want: true},
		{reason: "the new data in SQL", list: sql, id: DatabaseID, day: 11},
	} {
		if got := c.list.HasGivenUp(c.id, day(c.day)) || c.list.IsOutlived(c.id, day(c.day)); got != c.want {
			t.Errorf("%s: %t", c.reason, got)
		}
	}
}
