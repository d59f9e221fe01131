package bootstrap_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// The machine may fail at each single change, for once or for good until the
// next run. All of them are tried in a soak, else one of five.
func TestJoinFailsAtEachChange(t *testing.T) {
	t.Parallel()
	step := int64(5)
	if os.Getenv("HACTL_SOAK") != "" {
		step = 1
	} else if testing.Short() {
		step *= 4
	}
	for _, c := range ways() {
		t.Run(c.name, func(t *testing.T) {
			want, changes := c.measured(t)
			least := map[bool]int64{true: 7, false: 15}[c.in().Config.ControlPlane == nil]
			if changes < least {
				t.Fatalf("only %d changes are counted", changes)
			}
			for n := int64(1); n <= changes; n += step {
				for _, dies := range []bool{false, true} {
					synctest.Test(t, func(t *testing.T) { c.failAt(t, n, dies, want) })
				}
			}
		})
	}
}

// failAt fails at the change, runs again, and then once more.
func (c way) failAt(t *testing.T, change int64, dies bool, want []string) {
	where := fmt.Sprintf("change %d failed, dead afterwards: %v", change, dies)
	w := apptest.NewJoinWorld(t)
	c.before(w)
	w.Fuse.Store(change)
	w.Dead.Store(dies)
	_, _, err := w.Join(t.Context(), c.in(), nil)
	// To give back the turn at etcd is a courtesy, whose failure fails nothing.
	var inPhase *faults.PhaseError
	if err != nil && (!errors.Is(err, apptest.ErrFuse) || !errors.As(err, &inPhase)) {
		t.Errorf("%s: %v, want the failure and its phase", where, err)
	}
	w.Fuse.Store(0)
	w.Dead.Store(false)
	if _, _, err := w.Join(t.Context(), c.in(), nil); err != nil {
		t.Errorf("%s: %v", where, app.Explain(err))
		return
	}
	if diff := cmp.Diff(want, outcome(w), sorted); diff != "" {
		t.Errorf("%s: -want +got\n%s", where, diff)
	}
	changes := w.Changes.Load()
	if diff := cmp.Diff(c.ends(workflow.Unchanged), w.MustJoin(c.in()).Ends()); diff != "" {
		t.Errorf("%s: a third run: -want +got\n%s", where, diff)
	}
	if n := w.Changes.Load() - changes; n > 0 {
		t.Errorf("%s: a third run changes something %d times", where, n)
	}
}

// A user may interrupt after each phase and run the same command again.
func TestJoinInterruptedAfterEachPhase(t *testing.T) {
	t.Parallel()
	for _, c := range ways() {
		want := c.complete(t)
		list := c.shown()
		for i, path := range list[:len(list)-1] {
			if testing.Short() && i%4 != 0 {
				continue
			}
			t.Run(c.name+"/"+strings.ReplaceAll(path, "/", "-"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := apptest.NewJoinWorld(t)
					c.before(w)
					ctx, cancel := context.WithCancelCause(t.Context())
					_, _, err := w.Join(ctx, c.in(), func(e workflow.Event) {
						if e.Phase == path && e.Kind != workflow.Started {
							cancel(app.ErrInterrupted)
						}
					})
					if err == nil || app.Explain(err).Code != faults.CodeInterrupted {
						t.Errorf("interrupted: %v", err)
					}
					w.MustJoin(c.in())
					if diff := cmp.Diff(want, outcome(w), sorted); diff != "" {
						t.Errorf("after the second run: -want +got\n%s", diff)
					}
				})
			})
		}
	}
}

// lost is what discovery says of a token that has ended.
func lost() error {
	return &faults.Fault{
		What:  "the cluster does not know the token",
		Fixes: faults.Words("make a new one: hactl token create"), Exit: faults.CodeUsage,
	}
}

// Tokens die. A node that is in, or can let itself in, needs none.
func TestJoinTokenIsGone(t *testing.T) {
	cases := map[string]struct {
		reason string
		before func(*apptest.JoinWorld)
		in     func() bootstrap.JoinInput
		words  []string // of the refusal; none if it goes on
	}{
		"New":    {"nothing is here yet", func(*apptest.JoinWorld) {}, apptest.Worker, []string{"the cluster does not know the token"}},
		"Worker": {"the kubelet is in", func(w *apptest.JoinWorld) { w.MustJoin(apptest.Worker()) }, apptest.Worker, nil},
		"Plane":  {"and the control plane, too", func(w *apptest.JoinWorld) { w.MustJoin(apptest.Plane()) }, apptest.Plane, nil},
		"Half":   {"the administrator's file leads to the cluster", func(w *apptest.JoinWorld) { stopJoin(w, apptest.Plane(), "control-plane-prepare") }, apptest.Plane, nil},
		"NotIn":  {"the kubelet still waits for its certificate", func(w *apptest.JoinWorld) { w.Waiting() }, apptest.Worker, []string{"the cluster does not know the token"}},
		"ForeignCA": {"the administrator's file lets no kubelet in", func(w *apptest.JoinWorld) { w.CarrySigned() }, apptest.OnDisk,
			[]string{"no valid token", "hactl token create"}},
		"OtherPin": {"the user names another CA", func(w *apptest.JoinWorld) { w.MustJoin(apptest.Worker()) }, func() bootstrap.JoinInput {
			in := apptest.Worker()
			in.Config.Discovery.Token.CACertHashes = []string{"sha256:" + strings.Repeat("0", 64)}
			return in
		}, []string{"the cluster does not know the token"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				c.before(w)
				w.Lost = lost()
				_, l, err := w.Join(t.Context(), c.in(), nil)
				if c.words == nil {
					if err != nil {
						t.Fatalf("%s: %v", c.reason, app.Explain(err))
					}
					if !l.Warns("what an earlier run left on this node is used") {
						t.Errorf("%s: nobody says so", c.reason)
					}
					return
				}
				says(t, err, c.words)
				if w.Has(apptest.BootstrapConf) && strings.Contains(string(w.Read(w.Host, apptest.BootstrapConf)), "client-") {
					t.Errorf("%s: the kubelet gets an administrator's credentials", c.reason)
				}
			})
		})
	}
}

// says wants an error with all of the words and a way out.
func says(t *testing.T, err error, words []string) {
	t.Helper()
	if err == nil {
		t.Fatal("not refused")
	}
	for _, word := range words {
		if x := app.Explain(err); !strings.Contains(x.String(), word) || len(x.Fix) == 0 {
			t.Errorf("no %q in\n%s", word, x)
		}
	}
}

// What is unsafe is refused even where an earlier run knows the way.
func TestJoinImpostor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		w.MustJoin(apptest.Worker())
		w.Lost = &faults.Fault{What: "the CA is not the one of the hash", Exit: faults.CodeUnsafe}
		if _, _, err := w.Join(t.Context(), apptest.Worker(), nil); err == nil || app.Explain(err).Code != faults.CodeUnsafe {
			t.Errorf("got %v", err)
		}
	})
}

// stopJoin runs join until a phase has ended.
func stopJoin(w *apptest.JoinWorld, in bootstrap.JoinInput, phase string) {
	w.T.Helper()
	ctx, cancel := context.WithCancelCause(w.T.Context())
	_, _, err := w.Join(ctx, in, func(e workflow.Event) {
		if e.Phase == phase && e.Kind == workflow.Finished {
			cancel(app.ErrInterrupted)
		}
	})
	if !errors.Is(err, app.ErrInterrupted) {
		w.T.Fatalf("stopped after %s: %v", phase, err)
	}
}
