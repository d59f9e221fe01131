package split

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
)

func made(id string, day int, replaces ...string) history.RecoveryRecord {
	return history.RecoveryRecord{ClusterID: id, Time: time.Date(2027, 1, day, 9, 30, 0, 0, time.UTC), Replaces: replaces}
}

func sideOf(id, hosts string, records ...history.RecoveryRecord) Side {
	return Side{ClusterID: id, Hosts: strings.Fields(hosts), History: history.History{Records: records}}
}

func damaged(s Side) Side {
	s.History.Damaged = true
	return s
}

func traced(s Side) Side {
	s.History.Traces = true
	return s
}

type adviceCase struct {
	reason string
	sides  []Side
	// order has the first host of each side, as the fixes offer them.
	order string
	// doubt is part of the reason to keep no side, "" if the first is to be kept.
	doubt string
}

func adviceCases() map[string]adviceCase {
	const eachOther, unchosen = "replaced each other", "no recorded recovery has chosen"
	a, b, c := made("a", 1, "0"), made("b", 2, "a"), made("c", 3, "b")
	old, byHand := sideOf("a", "1 2"), history.DefaultID
	return map[string]adviceCase{
		"ReplacedMajority":  {"work went on after the recovery", []Side{old, sideOf("b", "3", b)}, "3 1", ""},
		"ReplacedMinority":  {"one lost host returns", []Side{sideOf("a", "1"), sideOf("b", "2 3", b)}, "2 1", ""},
		"Chain":             {"c has replaced b, which had replaced a", []Side{old, sideOf("c", "3", b, c)}, "3 1", ""},
		"ChainOfThreeSides": {"only the last stands", []Side{sideOf("a", "1 2 3"), sideOf("b", "4", b), sideOf("c", "5", b, c)}, "5 4 1", ""},
		"RecoveredTwice":    {"the majority's own recovery is earlier", []Side{sideOf("a", "1 2", a), sideOf("b", "3", a, b)}, "3 1", ""},
		"EachOther":         {"a was kept after b had replaced it", []Side{sideOf("a", "1 2", made("a", 3, "b")), sideOf("b", "3", b)}, "1 3", eachOther},
		"EachOtherAtOnce":   {"neither is later", []Side{sideOf("a", "1 2", made("a", 2, "b")), sideOf("b", "3", b)}, "1 3", eachOther},
		"EachOtherAndThird": {"that does not choose a third", []Side{sideOf("a", "1", made("a", 3, "b")), sideOf("b", "2", b), sideOf("e", "3")}, "1 3 2", eachOther},
		"Rivals":            {"both have replaced a, and members do not count", []Side{sideOf("b", "1 2", b), sideOf("d", "3", made("d", 4, "a"))}, "3 1", unchosen},
		"RivalsAndReplaced": {"the majority comes last", []Side{sideOf("a", "1 2 3"), sideOf("b", "4", b), sideOf("d", "5", made("d", 4, "a"))}, "5 4 1", unchosen},
		"ReplacedAndByHand": {"the majority comes last", []Side{sideOf("a", "1 2 3"), sideOf("b", "5", b), sideOf(byHand, "4")}, "5 4 1", unchosen},
		"DamagedMinority":   {"it may have replaced the majority", []Side{old, damaged(sideOf("b", "3"))}, "3 1", "on 3 cannot be read"},
		"DamagedMajority":   {"it may have been kept since", []Side{damaged(old), sideOf("b", "3", b)}, "3 1", "on 1, 2 cannot be read"},
		"Traces":            {"an earlier hactl has left no record", []Side{old, traced(sideOf("b", "3"))}, "3 1", "earlier hactl"},
		"TracesWithRecord":  {"the record explains them", []Side{old, traced(sideOf("b", "3", b))}, "3 1", ""},
		"NeverStarted":      {"no member has the ID b", []Side{old, sideOf("e", "3", b)}, "1 3", ""},
		"OnTheOldSide":      {"its host still has the ID a", []Side{sideOf("a", "1 2", made("b", 2, "a", "e")), sideOf("e", "3 4 5")}, "3 1", ""},
		"ByHand":            {"members count where no recovery is known", []Side{old, sideOf(byHand, "3")}, "1 3", ""},
		"ByHandLater":       {"the majority's recovery speaks for it", []Side{sideOf("b", "1 2", b), sideOf(byHand, "3", b)}, "1 3", ""},
		"EachByHand":        {"they share an ID, and are apart", []Side{sideOf(byHand, "1"), sideOf(byHand, "2"), sideOf(byHand, "3")}, "1 2 3", "no side has most"},
	}
}

func TestAdvice(t *testing.T) {
	for name, c := range adviceCases() {
		t.Run(name, func(t *testing.T) {
			s := New(c.sides, 0)
			kept, doubt := s.Advised()
			if (kept == nil) != (c.doubt != "") || !strings.Contains(doubt, c.doubt) || kept != nil && kept.Hosts[0] != c.order[:1] {
				t.Errorf("%s: keep %+v, doubt %q; want the order %s, doubt %q", c.reason, kept, doubt, c.order, c.doubt)
			}
			var offered []string
			text := fmt.Sprint(s.Choices(func(kept Side) faults.Action {
				offered = append(offered, kept.Hosts[0])
				return faults.Say("KEEP")
			}))
			if got := strings.Join(offered, " "); got != c.order || strings.Contains(text, "decide which") != (c.doubt != "") {
				t.Errorf("%s: offered %s, want %s, in %s", c.reason, got, c.order, text)
			}
		})
	}
}

func TestWordsOfAdvice(t *testing.T) {
	const lost = " replaced on 2027-01-02 09:30 UTC; anything written there since would be lost"
	keep := func(s Side) faults.Action { return faults.Say("KEEP " + s.ClusterID) }
	under := func(id, heading string) faults.Action { return keep(Side{ClusterID: id}).Under(heading) }
	old, recovered := sideOf("a", "cp-1 cp-2"), sideOf("b", "cp-3", made("b", 2, "a"))
	replaced := New([]Side{old, recovered}, 0)
	for name, c := range map[string]struct{ got, want []faults.Action }{
		"Replaced": {replaced.Choices(keep), []faults.Action{
			faults.Say("cp-1 and cp-2 were" + lost),
			under("b", "keep the data of the recovered cluster, cp-3"),
			under("a", "only if you need the data of cp-1, cp-2 instead, and can give up that of the recovered cluster"),
		}},
		"ReturnedAlone": {New([]Side{sideOf("a", "cp-1"), recovered}, 1).Choices(keep)[:1], []faults.Action{faults.Say("cp-1 was" + lost)}},
		"Counted": {New([]Side{old, sideOf("b", "cp-3")}, 0).Choices(keep), []faults.Action{
			under("a", "keep the data of the majority, cp-1, cp-2"),
			under("b", "only if you need the data of cp-3 instead, and can give up that of the majority"),
		}},
		"Doubt": {New([]Side{old, damaged(sideOf("b", "cp-3"))}, 0).Choices(keep)[1:], []faults.Action{
			under("b", "to keep the data of cp-3"), under("a", "to keep the data of cp-1, cp-2"),
		}},
		"ChosenOtherwise": {replaced.Alternatives(old, keep), []faults.Action{
			faults.Say("cp-1 and cp-2 were" + lost),
			under("b", "only if you need the data of cp-3 instead, and can give up that of cp-1, cp-2"),
		}},
	} {
		if diff := cmp.Diff(c.want, c.got); diff != "" {
			t.Errorf("%s: -want +got\n%s", name, diff)
		}
	}
	first := faults.Say("save the data of cp-1, cp-2, and replace their members").Under("keep the data of the recovered cluster, cp-3")
	if got := replaced.OnNodes(); slices.IndexFunc(got, func(a faults.Action) bool { return cmp.Equal(a, first) }) != 1 {
		t.Errorf("a node command advises %v", got)
	}
}
