package plan

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/phases/health"
)

func TestUnreadyGivesNoNodeTheReasonOfAnother(t *testing.T) {
	for reason, want := range map[string]string{"no runtime": "not Ready: a, c (no runtime)", "no status": "not Ready: a, c"} {
		s := health.Status{Report: &health.Report{}}
		s.Nodes.Items = []health.Node{{Name: "a", Reason: "no runtime"}, {Name: "b", Ready: true}, {Name: "c", Reason: reason}}
		if got := Unready(&s); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
