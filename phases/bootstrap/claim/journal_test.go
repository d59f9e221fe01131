package claim_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
)

func TestJournalPhase(t *testing.T) {
	files := hosttest.NewMemory()
	run := func(task claim.Journal) (kinds []workflow.Kind) {
		t.Helper()
		list := []workflow.Phase[claim.Journal]{claim.JournalPhase()}
		if err := workflow.Run(t.Context(), list, &task, workflow.Options{Notify: func(e workflow.Event) { kinds = append(kinds, e.Kind) }}); err != nil {
			t.Fatal(err)
		}
		return kinds[len(kinds)-1:]
	}
	for _, c := range []struct {
		reason string
		change func(*nodefiles.Record)
		want   workflow.Kind
	}{
		{"a run of one phase has nothing to note", func(r *nodefiles.Record) { r.Use = "" }, workflow.Skipped},
		{"the first run notes", func(*nodefiles.Record) {}, workflow.Finished},
		{"the second finds it", func(*nodefiles.Record) {}, workflow.Unchanged},
		{"other patches are noted", func(r *nodefiles.Record) { r.Patches = nil }, workflow.Finished},
	} {
		r := nodefiles.Record{Use: nodefiles.UseInit, Node: "cp-1", Patches: map[string]string{"etcd0.yaml": "a: b"}}
		c.change(&r)
		if diff := cmp.Diff([]workflow.Kind{c.want}, run(claim.Journal{Files: files, Record: r})); diff != "" {
			t.Errorf("%s: -want +got\n%s", c.reason, diff)
		}
	}
}
