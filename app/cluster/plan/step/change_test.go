package step_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/step"
)

func TestSameChangeHasOneLineWithAllItsHosts(t *testing.T) {
	usual, older := step.Altered("runc", "v1.5.3", "v1.5.4"), step.Altered("runc", "v1.4.0", "v1.5.4")
	p := &step.Plan{}
	for _, c := range []step.Change{usual.On("a"), older.On("b"), usual.On("c", "a")} {
		step.AddChange(p, c)
	}
	if diff := cmp.Diff([]step.Change{usual.On("a", "c"), older.On("b")}, p.Changes); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
