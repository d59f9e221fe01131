package bootstrap_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// way is one of the ordinary ways to join.
type way struct {
	name, reason string
	before       func(*apptest.JoinWorld)
	in           func() bootstrap.JoinInput
	members      string
	skipped      []string // phases
}

func ways() []way {
	return []way{
		{"Worker", "only the kubelet", func(*apptest.JoinWorld) {}, apptest.Worker, "cp-1 voter", nil},
		{"Key", "the shared certificates are downloaded", func(*apptest.JoinWorld) {}, apptest.Plane,
			"cp-1 voter, cp-2 voter", []string{"kubelet-wait-bootstrap"}},
		{"OnDisk", "they were brought by hand", func(w *apptest.JoinWorld) { w.Carry() }, apptest.OnDisk,
			"cp-1 voter, cp-2 voter", []string{"control-plane-prepare/download-certs", "kubelet-wait-bootstrap"}},
		{"ForeignCA", "without the CA's key, the node's files were brought, too", func(w *apptest.JoinWorld) { w.CarrySigned() }, apptest.OnDisk,
			"cp-1 voter, cp-2 voter", []string{"control-plane-prepare/download-certs"}},
	}
}

// lacks reports whether this way has no such phase: a timer could not renew what an external CA has signed.
func (c way) lacks(path string) bool {
	return optional(path) || c.name == "ForeignCA" && path == "renew-certs"
}

// shown are the phases of join that are for the role and are shown.
func (c way) shown() []string {
	list := []string{"discovery"}
	workflow.Walk(bootstrap.JoinPhases(), func(path string, p *workflow.Phase[bootstrap.Joining]) {
		if len(p.Phases) == 0 && !p.Hidden && !c.lacks(path) && (c.in().Config.ControlPlane != nil || workflow.Needed(bootstrap.JoinPhases(), []string{path}, func(p *workflow.Phase[bootstrap.Joining]) bool { return p.Worker })) {
			list = append(list, path)
		}
	})
	return list
}

// commands are the phases that a person can run alone, from top to bottom.
func (c way) commands() []string {
	var list []string
	workflow.Walk(bootstrap.JoinPhases(), func(path string, p *workflow.Phase[bootstrap.Joining]) {
		group := slices.ContainsFunc(p.Phases, func(p workflow.Phase[bootstrap.Joining]) bool { return !p.Hidden })
		if !p.Hidden && !group && !c.lacks(path) && (c.in().Config.ControlPlane != nil || workflow.Needed(bootstrap.JoinPhases(), []string{path}, func(p *workflow.Phase[bootstrap.Joining]) bool { return p.Worker })) {
			list = append(list, path)
		}
	})
	return list
}

// checks are the phases of join that run every time.
var checks = []string{"discovery", "claim", "preflight", "wait-control-plane"}

// ends are how the phases end, where those with work end by kind.
func (c way) ends(kind workflow.Kind) map[string]workflow.Kind {
	want := map[string]workflow.Kind{}
	for _, path := range c.shown() {
		switch {
		case slices.Contains(c.skipped, path):
			want[path] = workflow.Skipped
		case slices.Contains(checks, path):
			want[path] = workflow.Finished
		default:
			want[path] = kind
		}
	}
	return want
}

func TestJoin(t *testing.T) {
	for _, c := range ways() {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				c.before(w)
				r, l, err := w.Join(t.Context(), c.in(), nil)
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				if diff := cmp.Diff(c.ends(workflow.Finished), l.Ends()); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
				joined(w, c, r)

				before, changes := w.Everything(), w.Changes.Load()
				if diff := cmp.Diff(c.ends(workflow.Unchanged), w.MustJoin(c.in()).Ends()); diff != "" {
					t.Errorf("a second run finds everything: -want +got\n%s", diff)
				}
				if n := w.Changes.Load() - changes; n > 0 {
					t.Errorf("a second run changes something %d times", n)
				}
				if diff := cmp.Diff(before, w.Everything()); diff != "" {
					t.Errorf("a second run changes something: -before +after\n%s", diff)
				}
			})
		})
	}
}

func TestJoinNamesTheServerWithoutAnEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		edit(w, "controlPlaneEndpoint: lb.example.com:6443\n", "")
		r, _, err := w.Join(t.Context(), apptest.Worker(), nil)
		if err != nil || r.Endpoint != "lb.example.com:6443" {
			t.Errorf("got %+v and %v, want the server that discovery has found", r, err)
		}
	})
}

// joined checks what a join has left behind and told.
func joined(w *apptest.JoinWorld, c way, r *bootstrap.Joined) {
	w.T.Helper()
	if got := w.Members(); got != c.members {
		w.T.Errorf("%s: members: want %s, got %s", c.reason, c.members, got)
	}
	record, err := nodefiles.ReadJournal(w.T.Context(), w.Host)
	if err != nil || record == nil || record.Use != nodefiles.UseJoin || record.Node != "cp-2" {
		w.T.Errorf("%s: the record is %+v, %v", c.reason, record, err)
	}
	if w.Has(apptest.BootstrapConf) || !w.Has(apptest.KubeletConf) {
		w.T.Errorf("%s: the kubelet's own way in does not take the place of the first one", c.reason)
	}
	if _, ok := w.Objects()["Node /cp-2"]; !ok {
		w.T.Errorf("%s: no node cp-2 in the cluster", c.reason)
	}
	want := bootstrap.Joined{Node: "cp-2", KubernetesVersion: "v1.37.1", Endpoint: "lb.example.com:6443"}
	if c.in().Config.ControlPlane != nil {
		want.ControlPlane, want.Kubeconfig = true, "/etc/kubernetes/admin.conf"
		if len(r.Certificates) < 8 {
			w.T.Errorf("%s: the result has %d certificates", c.reason, len(r.Certificates))
		}
	}
	got := *r
	got.Certificates = nil
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(bootstrap.Joined{})); diff != "" {
		w.T.Errorf("%s: the result: -want +got\n%s", c.reason, diff)
	}
}

// Every phase alone, in order, makes what one whole join makes.
func TestJoinPhasesAlone(t *testing.T) {
	for _, c := range ways() {
		t.Run(c.name, func(t *testing.T) {
			want := c.complete(t)
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				c.before(w)
				for _, path := range c.commands() {
					in := c.in()
					in.Only = []string{path}
					_, l, err := w.Join(t.Context(), in, nil)
					if err != nil {
						t.Fatalf("%s alone: %v", path, app.Explain(err))
					}
					for end := range l.Ends() {
						if end != "discovery" && end != path {
							t.Errorf("%s alone: ran %s", path, end)
						}
					}
				}
				// Only a whole run has a record, and gives the machine an identity.
				want := slices.DeleteFunc(want, func(name string) bool {
					return name == nodefiles.JournalPath || strings.HasPrefix(name, nodefiles.IdentityDir)
				})
				if diff := cmp.Diff(want, outcome(w), sorted); diff != "" {
					t.Errorf("%s: -whole +alone\n%s", c.reason, diff)
				}
				w.MustJoin(c.in())
			})
		})
	}
}

// outcome is what a join leaves behind: the names of all there is, and the
// members of etcd.
func outcome(w *apptest.JoinWorld) []string { return append(w.Names(), w.Members()) }

// complete is the outcome of a join without trouble.
func (c way) complete(t *testing.T) (list []string) {
	list, _ = c.measured(t)
	return list
}

// measured is complete with the number of changes.
func (c way) measured(t *testing.T) (list []string, changes int64) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		c.before(w)
		w.Changes.Store(0)
		w.MustJoin(c.in())
		list, changes = outcome(w), w.Changes.Load()
	})
	return list, changes
}

func TestJoinSkip(t *testing.T) {
	cases := map[string]struct {
		reason string
		skip   []string
		gone   []string // files
	}{
		"Preflight": {"a person knows better", []string{"preflight"}, nil},
		"Group":     {"what is below a group is left out, too", []string{"control-plane-join", "wait-control-plane"}, nil},
		"Etcd":      {"somebody else adds the member; nothing can be waited for", []string{"etcd-join", "control-plane-join", "wait-control-plane"}, []string{apptest.EtcdManifest}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				in := apptest.Plane()
				in.Skip = append([]string{"kubelet-wait-bootstrap"}, c.skip...)
				l := w.MustJoin(in)
				for _, path := range c.skip {
					for end, kind := range l.Ends() {
						if (end == path || strings.HasPrefix(end, path+"/")) && kind != workflow.Skipped {
							t.Errorf("%s: %s is %s", c.reason, end, kind)
						}
					}
				}
				for _, file := range c.gone {
					if w.Has(file) {
						t.Errorf("%s: %s is there", c.reason, file)
					}
				}
			})
		})
	}
}

// The patches of a phase alone are those of later runs, too.
func TestJoinPatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		w.MustJoin(apptest.Plane())
		w.File("/p/kube-scheduler.yaml", "metadata: {annotations: {mark: one}}", 0o600)
		in := alonePhase(apptest.Plane(), "control-plane-prepare/control-plane")
		in.Config.PatchesDir = "/p"
		w.MustJoin(in)
		const manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"
		l := w.MustJoin(apptest.Plane())
		if !strings.Contains(string(w.Read(w.Host, manifest)), "mark: one") || !l.Warns("patches of an earlier run are used") {
			t.Error("a later run without --patches takes them back")
		}

		if err := w.Host.Mkdir(t.Context(), "/empty", 0o755); err != nil {
			t.Fatal(err)
		}
		in = apptest.Plane()
		in.Config.PatchesDir = "/empty"
		w.MustJoin(in)
		if l := w.MustJoin(apptest.Plane()); l.Warns("patches of an earlier run") || strings.Contains(string(w.Read(w.Host, manifest)), "mark") {
			t.Error("after an empty directory, there are still patches")
		}
	})
}
