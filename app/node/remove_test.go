package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/removal"
)

func nodeRemove(c *apptest.Trio, in RemoveInput) (*removal.Report, *apptest.Log, error) {
	l := &apptest.Log{}
	r, err := Remove(c.T.Context(), &app.App{Ports: c.Ports()}, in, func(s string) { l.Titles = append(l.Titles, s) },
		func(e workflow.Event) { l.Events = append(l.Events, e) })
	return r, l, err
}

func TestNodeRemove(t *testing.T) {
	for name, dry := range map[string]bool{"done": false, "dryrun": true} {
		t.Run(name, func(t *testing.T) {
			apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
				w.Burn(2)
				before := w.Snapshot()
				r, l, err := nodeRemove(w, RemoveInput{Name: "cp-2", DryRun: dry})
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				if len(l.Titles) != 1 {
					t.Errorf("titles %q", l.Titles)
				}
				var text bytes.Buffer
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				data, err := json.MarshalIndent(r, "", "  ")
				if err != nil {
					t.Fatal(err)
				}
				goldentest.Check(t, "noderemove-"+name+".txt", text.String()+string(data)+"\n")
				report, err := w.Etcd.Health(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if (len(report.Members) == 3) != dry {
					t.Errorf("%d members are left", len(report.Members))
				}
				if diff := cmp.Diff(before, w.Snapshot()); (diff == "") != dry {
					t.Errorf("-before +after\n%s", diff)
				}
			})
		})
	}
}

func TestNodeRemoveRefuses(t *testing.T) {
	cases := map[string]struct {
		reason string
		name   string
		change func(*apptest.Trio)
		code   faults.Code
		fix    string // a part of one
	}{
		"Here":    {"hactl reset does more", "cp-1", func(*apptest.Trio) {}, faults.CodeUsage, "hactl reset"},
		"Alive":   {"hactl reset does more", "cp-2", func(*apptest.Trio) {}, faults.CodeUnsafe, "hactl reset"},
		"Unknown": {"the names are listed", "cp-4", func(*apptest.Trio) {}, faults.CodeUsage, "cp-1, cp-2, cp-3"},
		"Quorum":  {"too few would be left", "cp-3", func(w *apptest.Trio) { w.Burn(2) }, faults.CodeUnsafe, "hactl status"},
		"NoQuorum": {"the API server could not say so", "cp-3", func(w *apptest.Trio) {
			w.Burn(2)
			w.Burn(3)
			w.Up.Store(false)
		}, faults.CodeUnsafe, "hactl status"},
		"Forbidden": {"the user is no administrator", "cp-2", func(w *apptest.Trio) {
			w.Burn(2)
			w.API.Intercept(func(kube.Verb, runtime.Object) error {
				return apierrors.NewForbidden(schema.GroupResource{Resource: "nodes"}, "", errors.New("no"))
			})
		}, faults.CodeFailed, "administrator"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
				c.change(w)
				changes := w.Changes.Load()
				_, _, err := nodeRemove(w, RemoveInput{Name: c.name, Force: name == "Quorum"})
				if err == nil {
					t.Fatalf("%s: no error", c.reason)
				}
				if x := app.Explain(err); x.Code != c.code || !strings.Contains(strings.Join(x.Fix.Texts(), "\n"), c.fix) {
					t.Errorf("%s: %v\ncode %d, want %d and %q", c.reason, x, x.Code, c.code, c.fix)
				}
				if n := w.Changes.Load() - changes; n > 0 {
					t.Errorf("%s: %d changes before it was refused", c.reason, n)
				}
			})
		})
	}
}

// A node of which only the Node object is left is removed too.
func TestNodeRemoveWorker(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		if err := w.API.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}}); err != nil {
			t.Fatal(err)
		}
		r, _, err := nodeRemove(w, RemoveInput{Name: "w-1"})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff([]string{"Node w-1"}, r.Objects); diff != "" || !r.Worker || len(r.Members) > 0 {
			t.Errorf("%+v\n%s", r, diff)
		}
	})
}
