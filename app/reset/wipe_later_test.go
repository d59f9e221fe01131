package reset

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/state"
)

func (w *resetWorld) setRevision(revision int64) {
	w.API.HandleRaw("/api/v1/namespaces", func() ([]byte, error) {
		return fmt.Appendf(nil, `{"metadata": {"resourceVersion": "%d"}}`, revision), nil
	})
}

// The others may be back because they have gone back to a snapshot. This host then has the only later data.
func TestWipeDoesNotFollowARecovery(t *testing.T) {
	for _, revision := range []int64{startRevision - 100 + database.RevisionBump, startRevision - 100} {
		synctest.Test(t, func(t *testing.T) {
			w := interruptBeforeWipe(t)
			w.setRevision(revision)
			if _, _, err := w.reset(t.Context(), resetInput()); err == nil || app.Explain(err).Code != faults.CodeUnsafe {
				t.Errorf("at the revision %d, want a refusal, got %v", revision, err)
			}
			w.keepsEverything()
		})
	}
}

// The record of a removal that was given up must not let a later command delete what this reset keeps.
func TestResetThatKeepsEverythingEndsAnEarlierRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLeavingWorld(t)
		w.File(state.RemovalFile, `{"node": "cp-1", "role": "control-plane"}`, 0o600)
		w.File(history.RecoveryFile, "{}", 0o600)
		if _, _, err := w.reset(t.Context(), resetInput()); err != nil {
			t.Fatal(app.Explain(err))
		}
		w.keepsEverything()
		if nodefiles.Any(t.Context(), w.Host, state.RemovalFile) {
			t.Error("the record is still there")
		}
	})
}
