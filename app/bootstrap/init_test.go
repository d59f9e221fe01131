package bootstrap_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// sorted compares lists as sets.
var sorted = cmpopts.SortSlices(func(a, b string) bool { return a < b })

// leaves are the phases of init that have work of their own and are shown,
// where others balance.
func leaves() []string {
	var list []string
	workflow.Walk(bootstrap.InitPhases(), func(path string, p *workflow.Phase[bootstrap.Initial]) {
		if len(p.Phases) == 0 && !p.Hidden && !optional(path) {
			list = append(list, path)
		}
	})
	return list
}

// optional says whether a phase runs only for those who ask for it: a balancer on this
// node, a pod network, or the approver of certificates.
func optional(path string) bool {
	return strings.HasPrefix(path, "load-balancer/") || path == "pod-network" || strings.HasPrefix(path, "harden") || path == "datastore" || path == "node-approver" || strings.HasPrefix(path, "lb-agent")
}

// always are the phases that run every time: they check or show.
var always = []string{"claim", "preflight", "wait-control-plane", "show-join-command"}

// nodeDNS has no work in a cluster without fast failover, but must look for what that has left.
const nodeDNS = "addon/node-dns"

func TestInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		r, l, err := w.Init(t.Context(), apptest.Input(), nil)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		want := map[string]workflow.Kind{}
		for _, path := range leaves() {
			want[path] = workflow.Finished
		}
		want[nodeDNS] = workflow.Unchanged
		if diff := cmp.Diff(want, l.Ends()); diff != "" {
			t.Errorf("a first run makes everything: -want +got\n%s", diff)
		}
		if diff := cmp.Diff([]string{"init of cp-1 (10.0.0.11), Kubernetes v1.37.1"}, l.Titles); diff != "" {
			t.Errorf("titles: -want +got\n%s", diff)
		}
		if r.Node != "cp-1" || r.Endpoint != "lb.example.com:6443" || r.CertificateKey != apptest.KnownKey || r.Join == nil || r.Join.Token != apptest.KnownToken {
			t.Errorf("the result is %+v", r)
		}

		before, changes := w.Snapshot(), w.Changes.Load()
		_, l, err = w.Init(t.Context(), apptest.Input(), nil)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		for path := range want {
			if want[path] = workflow.Unchanged; slices.Contains(always, path) {
				want[path] = workflow.Finished
			}
		}
		if diff := cmp.Diff(want, l.Ends()); diff != "" {
			t.Errorf("a second run finds everything: -want +got\n%s", diff)
		}
		if n := w.Changes.Load() - changes; n > 0 {
			t.Errorf("a second run changes something %d times", n)
		}
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("a second run changes something: -before +after\n%s", diff)
		}
	})
}

// complete are the names of what a run without trouble leaves behind.
func complete(t *testing.T) (names []string, changes int64) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		names, changes = w.Names(), w.Changes.Load()
	})
	return names, changes
}

// A user may interrupt at any time and run the same command again.
func TestInterruptedAfterEachPhase(t *testing.T) {
	t.Parallel()
	want, _ := complete(t)
	list := slices.DeleteFunc(leaves(), func(path string) bool { return path == nodeDNS })
	for i, path := range list[:len(list)-1] {
		t.Run(path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				ctx, cancel := context.WithCancelCause(t.Context())
				_, l, err := w.Init(ctx, apptest.Input(), func(e workflow.Event) {
					if e.Phase == path && e.Kind == workflow.Finished {
						cancel(app.ErrInterrupted)
					}
				})
				if x := app.Explain(err); x.Code != faults.CodeInterrupted {
					t.Errorf("interrupted: %v", x)
				}
				if ends := l.Ends(); ends[list[i+1]] == workflow.Finished {
					t.Errorf("%s ran after the interrupt", list[i+1])
				}
				if _, l, err = w.Init(t.Context(), apptest.Input(), nil); err != nil {
					t.Fatalf("the second run: %v", app.Explain(err))
				}
				for _, done := range list[:i+1] {
					if l.Ends()[done] != workflow.Unchanged && !slices.Contains(always, done) {
						t.Errorf("%s is %s in the second run, want unchanged", done, l.Ends()[done])
					}
				}
				if diff := cmp.Diff(want, w.Names(), sorted); diff != "" {
					t.Errorf("after the second run: -want +got\n%s", diff)
				}
			})
		})
	}
}

// The machine may fail at each single change. All of them are tried in a
// soak, else one of three.
func TestFailureAtEachChange(t *testing.T) {
	t.Parallel()
	want, changes := complete(t)
	if changes < 50 {
		t.Fatalf("only %d changes are counted", changes)
	}
	step := int64(3)
	if os.Getenv("HACTL_SOAK") != "" {
		step = 1
	} else if testing.Short() {
		step *= 4
	}
	for n := int64(1); n <= changes; n += step {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			w.Fuse.Store(n)
			_, log, err := w.Init(t.Context(), apptest.Input(), nil)
			var inPhase *faults.PhaseError
			lacksDefault := err == nil && log.Warns("goes on without hactl-")
			if !lacksDefault && (!errors.Is(err, apptest.ErrFuse) || !errors.As(err, &inPhase)) {
				t.Errorf("change %d fails: %v, want the failure and its phase", n, err)
			}
			w.Fuse.Store(0)
			if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
				t.Errorf("change %d failed in the run before: %v", n, app.Explain(err))
				return
			}
			if diff := cmp.Diff(want, w.Names(), sorted); diff != "" {
				t.Errorf("change %d failed in the run before: -want +got\n%s", n, diff)
			}
		})
	}
}
