package workflow_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/workflow"
)

// A group is unchanged when nothing in it had anything to do.
func TestGroupEnds(t *testing.T) {
	skipped := task("skipped")
	skipped.Skip = func(*world) string { return "not here" }
	cases := map[string]struct {
		reason     string
		list       workflow.Phase[world]
		only, skip []string
		want       map[string]workflow.Kind // of the groups
	}{
		"Unchanged": {reason: "all is there", list: group("g", task("old"), task("older")), want: map[string]workflow.Kind{"g": workflow.Unchanged}},
		"Made":      {reason: "one is new", list: group("g", task("old"), task("new")), want: map[string]workflow.Kind{"g": workflow.Finished}},
		"Checked":   {reason: "what was done cannot be told", list: group("g", task("old"), check("c", fine)), want: map[string]workflow.Kind{"g": workflow.Finished}},
		"Skipped":   {reason: "the rest is there", list: group("g", task("old"), skipped), want: map[string]workflow.Kind{"g": workflow.Unchanged}},
		"AllSkipped": {
			reason: "by the user and by itself", list: group("g", task("new"), skipped), skip: []string{"g/new"},
			want: map[string]workflow.Kind{"g": workflow.Unchanged},
		},
		"Alone": {reason: "only what ran counts", list: group("g", task("old"), task("new")), only: []string{"g/old"}, want: map[string]workflow.Kind{"g": workflow.Unchanged}},
		"Inner": {
			reason: "each group by itself", list: group("g", group("a", task("old")), group("b", task("new"))),
			want: map[string]workflow.Kind{"g": workflow.Finished, "g/a": workflow.Unchanged, "g/b": workflow.Finished},
		},
		"InnerUnchanged": {
			reason: "groups count, too", list: group("g", group("a", task("old")), group("b", task("older"))),
			want: map[string]workflow.Kind{"g": workflow.Unchanged, "g/a": workflow.Unchanged, "g/b": workflow.Unchanged},
		},
		"Empty": {reason: "there was nothing to be unchanged", list: group("g", group("a")), want: map[string]workflow.Kind{"g": workflow.Finished, "g/a": workflow.Finished}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got := map[string]workflow.Kind{}
			err := workflow.Run(t.Context(), []workflow.Phase[world]{c.list}, newWorld("old", "older"), workflow.Options{
				Only: c.only, Skip: c.skip,
				Notify: func(e workflow.Event) {
					if e.Kind != workflow.Started && (e.Group || e.Phase == "g/a") {
						got[e.Phase] = e.Kind
					}
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}
