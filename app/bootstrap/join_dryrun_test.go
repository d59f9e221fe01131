package bootstrap_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

// dryJoin runs join in a world and checks that nothing happened to it.
func dryJoin(t *testing.T, w *apptest.JoinWorld, in bootstrap.JoinInput) (*bootstrap.Joined, *apptest.Log) {
	t.Helper()
	in.Config.DryRun = true
	before := w.Everything()
	r, l, err := w.Join(t.Context(), in, nil)
	if err != nil {
		t.Fatal(app.Explain(err))
	}
	if diff := cmp.Diff(before, w.Everything()); diff != "" {
		t.Errorf("a dry run changes something: -before +after\n%s", diff)
	}
	return r, l
}

// promised are the changes of a report, by the names of JoinWorld.Done.
func promised(r *report.DryRun) []string {
	var list []string
	for _, c := range r.Machine {
		list = append(list, c.Action+" "+c.Target)
	}
	for _, o := range r.Objects {
		list = append(list, o.Verb+" "+o.Title())
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// What a dry run lists is what the real run then does.
func TestJoinDryRun(t *testing.T) {
	for _, c := range ways() {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				c.before(w)
				dry, _ := dryJoin(t, w, c.in())
				clear(w.Done)
				w.MustJoin(c.in())
				got := promised(dry.DryRun)
				// In a dry run no kubelet gets in, so its first way in is not closed.
				delete(w.Done, "remove "+apptest.BootstrapConf)
				// A dry run leaves out the mark that exists only during the run.
				delete(w.Done, "write /var/lib/kubelet/hactl-unfinished")
				delete(w.Done, "remove /var/lib/kubelet/hactl-unfinished")
				// Likewise the place where the manifests wait.
				maps.DeleteFunc(w.Done, func(change string, _ bool) bool { return strings.Contains(change, state.WaitingDir) })
				w.Done["reload "] = true // of systemd, which the world does not record
				want := slices.Sorted(maps.Keys(w.Done))
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("%s: -done +promised\n%s", c.reason, diff)
				}

				again, l := dryJoin(t, w, c.in())
				if list := promised(again.DryRun); len(list) > 0 {
					t.Errorf("%s: a second run would do %q", c.reason, list)
				}
				ends := c.ends(workflow.Unchanged)
				ends["kubelet-wait-bootstrap"] = workflow.Skipped
				if diff := cmp.Diff(ends, l.Ends()); diff != "" {
					t.Errorf("%s: a dry run of a second run: -want +got\n%s", c.reason, diff)
				}
			})
		})
	}
}

// TestJoinDryRunGoesOn: an earlier run added the member and was killed before
// it wrote what starts it.
func TestJoinDryRunGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		if _, err := w.Etcd.AddLearner(t.Context(), "https://10.0.0.12:2380"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		r, _ := dryJoin(t, w, apptest.Plane())
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it waited %s for a member that nothing starts", took)
		}
		var members []string
		for _, change := range promised(r.DryRun) {
			if strings.Contains(change, "etcd member") {
				members = append(members, change)
			}
		}
		if diff := cmp.Diff([]string{"promote etcd member cp-2"}, members); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

// What people see of it.
func TestJoinDryRunText(t *testing.T) {
	for name, in := range map[string]func() bootstrap.JoinInput{"worker": apptest.Worker, "plane": apptest.Plane} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, _ := dryJoin(t, apptest.NewJoinWorld(t), in())
				var text bytes.Buffer
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				goldentest.Check(t, "dryrun-join-"+name+".golden", text.String())
			})
		})
	}
}

// Nothing that is told holds what the user gave, or a private key.
func TestJoinTellsNoSecrets(t *testing.T) {
	for _, c := range ways() {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				c.before(w)
				dry := func() bootstrap.JoinInput { return with(c.in(), func(c *config.JoinNode) { c.DryRun = true }) }
				told := &bytes.Buffer{}
				for _, in := range []bootstrap.JoinInput{dry(), c.in(), dry()} {
					tell(w, told, in)
				}
				secrets := append(secretsOf(w.World), secretsOf(w.First)...)
				breakEach(w, func() { tell(w, told, c.in()) })
				w.Lost = lost()
				tell(w, told, c.in())
				tell(w, told, with(c.in(), func(c *config.JoinNode) {
					c.Discovery.Token.Token = "abcdef.secretsecret0000x"
					if c.ControlPlane != nil {
						c.ControlPlane.CertificateKey = config.Secret("short" + apptest.KnownKey)
					}
				}))
				for _, s := range append(secrets, "secretsecret0000") {
					if i := strings.Index(told.String(), s); i >= 0 {
						t.Errorf("%s: a secret is told: …%s", c.reason, told.String()[max(0, i-300):i+len(s)])
					}
				}
				if len(secrets) < 10 {
					t.Errorf("only %d secrets are looked for", len(secrets))
				}
			})
		})
	}
}

// tell runs join and writes all that it tells: events, result, error.
func tell(w *apptest.JoinWorld, told *bytes.Buffer, in bootstrap.JoinInput) {
	w.T.Helper()
	r, l, err := w.Join(w.T.Context(), in, nil)
	for _, e := range l.Events {
		fmt.Fprintf(told, "%+v %q %v\n", e, e.Reason, e.Err)
	}
	if err != nil {
		fmt.Fprintf(told, "%v %+v %#v\n", err, app.Explain(err), app.Explain(err))
		return
	}
	data, err := json.Marshal(r)
	if err != nil {
		w.T.Fatal(err)
	}
	told.Write(data)
	if err := r.Text(told); err != nil {
		w.T.Fatal(err)
	}
}

// breakEach breaks each file of the node in turn, and mends it: errors must
// not quote what they read.
func breakEach(w *apptest.JoinWorld, run func()) {
	for name, content := range w.Snapshot() {
		if !strings.HasPrefix(name, "/etc/kubernetes/") || strings.HasPrefix(content, "d") {
			continue
		}
		_, body, _ := strings.Cut(content, " ")
		w.File(name, "\tsecrets: {"+apptest.KnownKey+"\n"+body, 0o600)
		run()
		w.File(name, body, 0o600)
	}
}
