package member_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/templates/staticpod"
)

// After a restore into another directory, neither init nor join returns to the abandoned one.
func TestRestoredDataStays(t *testing.T) {
	ctx, manifest := t.Context(), staticpod.Path(dir, member.Name)
	task, m := task(load(t, "default"))
	task.KeepData = true
	run(t, task)
	original, err := m.ReadFile(ctx, manifest)
	edited := bytes.Replace(original, []byte(" path: /var/lib/etcd\n"), []byte(" path: /restored\n"), 1)
	if err := errors.Join(err, m.WriteFile(ctx, manifest, edited, 0o600), m.Mkdir(ctx, "/restored/member/wal", 0o700)); err != nil {
		t.Fatal(err)
	}
	for command, err := range map[string]error{
		"init": workflow.Run(ctx, []workflow.Phase[member.Task]{member.Phase()}, task, workflow.Options{}),
		"join": workflow.Run(ctx, []workflow.Phase[member.JoinTask]{member.JoinPhase()}, &member.JoinTask{Task: *task}, workflow.Options{}),
	} {
		if fault, is := errors.AsType[*faults.Fault](err); !is || fault.Code() != faults.CodeUnsafe {
			t.Errorf("%s: got %v, want a refusal", command, err)
		}
	}
	if now, _ := m.ReadFile(ctx, manifest); !bytes.Equal(now, edited) {
		t.Errorf("the manifest has changed:\n%s", now)
	}

	if err := m.RemoveAll(ctx, "/restored"); err != nil {
		t.Fatal(err)
	}
	if end := run(t, task); end != workflow.Finished {
		t.Errorf("without data in the other directory: %s", end)
	}
}
