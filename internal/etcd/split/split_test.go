package split

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

func TestMajority(t *testing.T) {
	side := func(voters int, hosts ...string) Side { return Side{ClusterID: "1", Hosts: hosts, Voters: voters} }
	for name, c := range map[string]struct {
		reason string
		sides  []Side
		silent int
		want   string
	}{
		"OneRestored":   {"two of three are left", []Side{side(1, "a"), side(3, "c", "b")}, 0, "b, c"},
		"DeadThird":     {"one of three is no majority", []Side{side(1, "a"), side(3, "b")}, 1, ""},
		"EachAlone":     {"no two are together", []Side{side(1, "a"), side(1, "b"), side(3, "c")}, 0, ""},
		"ThreeOfFive":   {"a silent host does not change that", []Side{side(1, "a"), side(5, "b", "c", "d")}, 1, "b, c, d"},
		"TwoOfFive":     {"the list counts members that have no data left", []Side{side(1, "a"), side(5, "b", "c")}, 0, ""},
		"Half":          {"half is no majority", []Side{side(2, "a", "b"), side(4, "c", "d")}, 0, ""},
		"ListsNotKnown": {"silent hosts count", []Side{side(0, "a"), side(0, "b", "c")}, 2, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := New(c.sides, c.silent)
			got := ""
			if m := s.Majority(); m != nil {
				got = m.Names()
			}
			if got != c.want {
				t.Errorf("%s: the majority is %q, want %q", c.reason, got, c.want)
			}
			var offered []string
			s.Choices(func(kept Side) faults.Action {
				offered = append(offered, kept.Names())
				return faults.Say("")
			})
			if len(offered) != len(c.sides) || !strings.HasPrefix(offered[0], c.want) {
				t.Errorf("the choices are %q; want each side, and the majority first", offered)
			}
		})
	}
}
