package app_test

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/internal/state"
)

// TestEachMark gives a node each mark with a content that hactl cannot have written. Nothing may lose the mark or
// stop at it, and a reset leaves only what the table says.
func TestEachMark(t *testing.T) {
	first := firstMoment(t, createAlone)
	var marks []string
	for _, item := range state.Items() {
		if item.Kind == state.File && item.Marks != "" {
			marks = append(marks, strings.ReplaceAll(item.Patterns[0], "*", "x"))
		}
	}
	for name, content := range map[string]string{"Empty": "", "Damaged": "{\x00", "Later": `[{"format": 2}, 1]`} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newPairWorld(t, "", first)
				for _, mark := range marks {
					w.File(mark, content, 0o600)
					w.survivesMark(mark)
					succeed(t, w.Host.Remove(t.Context(), mark))
				}
				for _, mark := range marks {
					if path.Base(mark) != state.ResetName { // that is the reset's own
						w.File(mark, content, 0o600)
					}
				}
				w.must("hactl reset")
				for _, mark := range marks {
					item, _ := state.Find(state.File, mark)
					if w.file(mark) != nil && item.Reset == state.Remove {
						t.Errorf("a reset leaves %s", mark)
					}
				}
			})
		})
	}
}

func (w *pairWorld) survivesMark(mark string) {
	t, ctx := w.T, w.T.Context()
	facts, err := node.Facts(ctx, w.app, node.FactsInput{})
	succeed(t, err)
	if len(facts.Pending) != 1 || facts.Pending[0].Mark != mark || strings.Contains(strings.Join(facts.Problems, " "), mark) {
		t.Fatalf("with %s, the facts have %+v and the problems %q", mark, facts.Pending, facts.Problems)
	}
	p := facts.Pending[0]
	if p.Unreadable == "" { // only its existence counts
		return
	}
	if !testing.Short() || strings.HasSuffix(mark, ".json") {
		s, err := status.Status(ctx, w.app, status.Input{})
		succeed(t, err)
		if said := fmt.Sprint(s.Advice.Texts(), s.Findings); !strings.Contains(said, mark) || !strings.Contains(said, p.Finish.Command) {
			t.Errorf("status does not name %s with %q: %s", mark, p.Finish.Command, said)
		}
	}
	if strings.HasPrefix(p.Finish.Command, "mv ") {
		return
	}
	before := w.file(serverManifest)
	w.must(p.Finish.Command)
	kept := slices.ContainsFunc(w.Names(), func(name string) bool {
		return strings.Contains(name, "before-repair") && path.Base(name) == path.Base(mark)
	})
	left := state.Unfinished(ctx, w.Host, "")
	if len(left) > 0 || !kept && p.Operation != string(state.Maintenance) || !bytes.Equal(before, w.file(serverManifest)) {
		t.Errorf("after %s for %s, this is left: %+v; the mark is kept: %v", p.Finish.Command, mark, left, kept)
	}
}
