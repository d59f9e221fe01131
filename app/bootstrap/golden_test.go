package bootstrap_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

// dryRun runs init in a world and checks that nothing happened to it.
func dryRun(t *testing.T, w *apptest.World, in bootstrap.InitInput) (*bootstrap.InitResult, *apptest.Log) {
	t.Helper()
	in.Config.DryRun = true
	before := w.Snapshot()
	r, l, err := w.Init(t.Context(), in, nil)
	if err != nil {
		t.Fatal(app.Explain(err))
	}
	if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
		t.Errorf("a dry run changes something: -before +after\n%s", diff)
	}
	return r, l
}

// nameOwner gives the token that uploaded certificates belong to, whose name
// is random, a name for golden files.
func nameOwner(r *report.DryRun) {
	owner := ""
	for _, o := range r.Objects {
		if strings.HasPrefix(o.Name, "bootstrap-token-") && !strings.HasSuffix(o.Name, "abcdef") {
			owner = o.Name
		}
	}
	if owner == "" {
		return
	}
	uid := regexp.MustCompile(`uid: hactl-[0-9]+`)
	for i := range r.Objects {
		o := &r.Objects[i]
		for _, text := range []*string{&o.Name, &o.Content, &o.Diff} {
			*text = uid.ReplaceAllString(strings.ReplaceAll(*text, owner, "bootstrap-token-(random)"), "uid: (of the token)")
		}
	}
	r.SortObjects()
}

// A dry run can show what init would do on another machine.
func TestDryRunWithoutSystemd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Host.BreakServices(&host.ManagerError{Err: errors.New("no bus")})
		r, l := dryRun(t, w, apptest.Input())
		if l.Ends()["kubelet-start"] != workflow.Finished {
			t.Errorf("ends of the phases: %v", l.Ends())
		}
		if !l.Warns("cannot determine whether the kubelet is a service of this machine") {
			t.Error("preflight does not warn")
		}
		var out bytes.Buffer
		if err := r.Text(&out); err != nil {
			t.Fatal(err)
		}
		text := out.String()
		for _, want := range []string{"restart       kubelet.service", "Assumed: the units exist and are stopped", "no bus"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing in:\n%s", want, text)
			}
		}
	})
}

func TestDryRun(t *testing.T) {
	cases := map[string]struct {
		reason string
		before func(*testing.T, *apptest.World) // what is there already
		golden string
	}{
		"New": {"everything would be made", func(*testing.T, *apptest.World) {}, "dryrun-new"},
		"Half": {"an earlier run was interrupted", func(t *testing.T, w *apptest.World) {
			ctx, cancel := context.WithCancelCause(t.Context())
			_, _, err := w.Init(ctx, apptest.Input(), func(e workflow.Event) {
				if e.Phase == "upload-config/kubeadm" && e.Kind == workflow.Finished {
					cancel(app.ErrInterrupted)
				}
			})
			if !errors.Is(err, app.ErrInterrupted) {
				t.Fatalf("the run before ends with %v", err)
			}
			time.Sleep(time.Minute) // of the bubble: the kubelet registers its node
		}, "dryrun-half"},
		"Done": {"nothing would be done", func(t *testing.T, w *apptest.World) {
			if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
				t.Fatal(err)
			}
		}, "dryrun-done"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				c.before(t, w)
				r, l := dryRun(t, w, apptest.Input())
				nameOwner(r.DryRun)
				var text bytes.Buffer
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				goldentest.Check(t, c.golden+".golden", text.String())
				if end := l.Ends()["preflight"]; end != workflow.Finished {
					t.Errorf("%s: preflight is %s", c.reason, end)
				}
			})
		})
	}
}

// secretsOf are what must stand in nothing but the result: what the user gave,
// and the keys in all files.
func secretsOf(w *apptest.World) []string {
	list := []string{apptest.KnownToken, strings.SplitN(apptest.KnownToken, ".", 2)[1], apptest.KnownKey}
	for name, content := range w.Snapshot() {
		if strings.HasSuffix(name, ".key") {
			_, body, _ := strings.Cut(content, "-----\n")
			list = append(list, strings.SplitN(body, "\n", 2)[0])
		}
	}
	return list
}

func TestNoSecrets(t *testing.T) {
	search := func(t *testing.T, where, text string, secrets []string) {
		for _, s := range secrets {
			if strings.Contains(text, s) {
				t.Errorf("%s tells a secret: %s", where, text)
			}
		}
	}
	told := func(t *testing.T, l *apptest.Log, err error, secrets []string) {
		for _, e := range l.Events {
			search(t, "event of "+e.Phase, fmt.Sprintf("%+v %q", e, e.Reason), secrets)
		}
		if err != nil {
			search(t, "error", fmt.Sprintf("%v %+v %#v", err, app.Explain(err), app.Explain(err)), secrets)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		r, l := dryRun(t, w, apptest.Input())
		data, err := json.Marshal(r.DryRun)
		if err != nil {
			t.Fatal(err)
		}
		secrets := secretsOf(w)
		search(t, "the report of a dry run", string(data), secrets)
		told(t, l, nil, secrets)

		_, l, err = w.Init(t.Context(), apptest.Input(), nil)
		secrets = secretsOf(w)
		if err != nil || len(secrets) < 10 {
			t.Fatalf("%v, %d secrets", err, len(secrets))
		}
		told(t, l, err, secrets)

		hidden := apptest.Input()
		hidden.HideToken, hidden.HideKey = true, true
		r, l, err = w.Init(t.Context(), hidden, nil)
		told(t, l, err, secrets)
		if data, err = json.Marshal(r); err != nil {
			t.Fatal(err)
		}
		search(t, "a result that hides them", string(data), secrets)

		// Another key and token, which do not fit what is there; and each
		// file broken in turn: errors must not quote what they read.
		other := apptest.Input()
		other.Config.Tokens[0].Value = "abcdef.secretsecret0000"
		other.Config.CertificateKey = "short" + apptest.KnownKey
		_, l, err = w.Init(t.Context(), other, nil)
		told(t, l, err, append(secrets, "secretsecret0000"))
		for name, content := range w.Snapshot() {
			if !strings.HasPrefix(name, "/etc/kubernetes/") || slices.Contains([]string{"d"}, content[:1]) {
				continue
			}
			_, body, _ := strings.Cut(content, " ")
			w.File(name, "\tsecrets: {"+apptest.KnownKey+"\n"+body, 0o600)
			_, l, err := w.Init(t.Context(), apptest.Input(), nil)
			told(t, l, err, secrets)
			w.File(name, body, 0o600)
		}
	})
}

// A phase alone needs its own inputs and nothing else.
func TestPhaseAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		for _, path := range leaves() {
			in := apptest.Input()
			in.Only = []string{path}
			_, l, err := w.Init(t.Context(), in, nil)
			if err != nil {
				t.Errorf("%s alone: %v", path, app.Explain(err))
			}
			if len(l.Ends()) != 1 || len(l.Titles) > 0 {
				t.Errorf("%s alone: ran %v", path, l.Ends())
			}
		}
	})
}

// On a machine where nothing was done yet, a phase either does its part or
// says what is missing and what makes it.
func TestPhaseAloneAtFirst(t *testing.T) {
	var all strings.Builder
	for _, path := range leaves() {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			in := apptest.Input()
			in.Only = []string{path}
			_, _, err := w.Init(t.Context(), in, nil)
			if err == nil {
				fmt.Fprintf(&all, "# %s: done\n\n", path)
				return
			}
			fmt.Fprintf(&all, "# %s\n%s\n", path, app.Explain(err))
		})
	}
	goldentest.Check(t, "alone.golden", all.String())
}

func TestRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		change func(*bootstrap.InitInput)
		code   faults.Code
	}{
		"Phase":     {"there is no such phase", func(in *bootstrap.InitInput) { in.Skip = []string{"cert"} }, faults.CodeUsage},
		"Setting":   {"a setting is not valid", func(in *bootstrap.InitInput) { in.Config.Node.Name = "-x-" }, faults.CodeUsage},
		"Preflight": {"the machine cannot become a node", func(in *bootstrap.InitInput) { in.Config.Cluster.Version = "v1.36.0" }, faults.CodePreflight},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				in := apptest.Input()
				c.change(&in)
				before := w.Snapshot()
				_, _, err := w.Init(t.Context(), in, nil)
				if x := app.Explain(err); err == nil || x.Code != c.code {
					t.Errorf("%s: %v, want exit code %d", c.reason, err, c.code)
				}
				if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
					t.Errorf("%s, and something is changed: -before +after\n%s", c.reason, diff)
				}
			})
		})
	}
}
