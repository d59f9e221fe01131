package split

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/etcd/history"
)

func TestAdviceAfterHostsWereGivenUp(t *testing.T) {
	without := func(id string, day int, hosts string) history.RecoveryRecord {
		r := made(id, day)
		r.GivenUp = strings.Fields(hosts)
		return r
	}
	b := made("b", 2, "a")
	absent := sideOf("b", "3", b)
	absent.Absent = true
	for name, c := range map[string]struct {
		sides []Side
		// kept is "" if no side is advised.
		kept string
	}{
		"AfterTheRecovery":  {sides: []Side{sideOf("a", "1 2", without("a", 3, "3")), sideOf("b", "3", b)}, kept: "1, 2"},
		"BeforeTheRecovery": {sides: []Side{sideOf("a", "1 2", without("a", 1, "3")), sideOf("b", "3", b)}, kept: "3"},
		"AndBackAgain":      {sides: []Side{sideOf("a", "1 2", without("a", 3, "3")), sideOf("b", "3", b, without("b", 4, "1 2"))}, kept: "3"},
		"OnlyPartOfASide":   {sides: []Side{sideOf("a", "1 2", without("a", 3, "3")), sideOf("b", "3 4", b)}},
		"AnotherHost":       {sides: []Side{sideOf("a", "1 2", without("a", 3, "5")), sideOf("b", "3", b)}},
		"DamagedRecord":     {sides: []Side{sideOf("a", "1 2", without("a", 3, "3")), damaged(sideOf("b", "3"))}},
		"OnlyAbsent":        {sides: []Side{sideOf("a", "1 2"), absent}},
		"WithoutARecovery":  {sides: []Side{sideOf("a", "1", without("a", 1, "5")), sideOf("e", "2 3")}, kept: "2, 3"},
	} {
		kept := ""
		side, reason := New(c.sides, 0).Advised()
		if side != nil {
			kept = side.Names()
		}
		if kept != c.kept {
			t.Errorf("%s: got %q (%s), want %q", name, kept, reason, c.kept)
		}
	}
}
