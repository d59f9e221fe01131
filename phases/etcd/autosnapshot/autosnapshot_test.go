package autosnapshot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestTurns lets the timers of three nodes run for twelve periods. One snapshot is saved in
// each, by all nodes in turn, also after one node is lost. Without an API, each node saves.
func TestTurns(t *testing.T) {
	for name, c := range map[string]struct {
		every, tick time.Duration
		lost        bool // cp-1, after half the time
		noAPI       bool
		perPeriod   int
		least       int // snapshots of each node
	}{
		"Daily":  {every: 24 * time.Hour, tick: time.Hour, perPeriod: 1, least: 4},
		"Hourly": {every: time.Hour, tick: 15 * time.Minute, perPeriod: 1, least: 4},
		"Lost":   {every: 24 * time.Hour, tick: time.Hour, lost: true, perPeriod: 1, least: 2},
		"NoAPI":  {every: 24 * time.Hour, tick: time.Hour, noAPI: true, perPeriod: 3, least: 12},
	} {
		t.Run(name, func(t *testing.T) {
			api := kubetest.NewMemory()
			api.Intercept(func(kube.Verb, runtime.Object) error {
				if c.noAPI {
					return errors.New("connection refused")
				}
				return nil
			})
			start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			own, saved, inPeriod := map[string]Entry{}, map[string]int{}, map[time.Time]int{}
			for at := start; at.Before(start.Add(12 * c.every)); at = at.Add(c.tick) {
				for i := range 3 {
					node, now := fmt.Sprintf("cp-%d", i+1), at.Add(time.Duration(i+1)*c.tick/5)
					if c.lost && i == 0 && now.Sub(start) > 6*c.every {
						continue
					}
					r := &Run{API: api, Node: node, Own: Entry{Every: c.every, Time: own[node].Time}, Now: func() time.Time { return now }}
					r.Save = func(context.Context) (time.Time, string, error) { return now, "a", nil }
					check(t, workflow.Run(t.Context(), RunPhases(), r, workflow.Options{}))
					if r.Saved {
						own[node] = r.Own
						saved[node]++
						inPeriod[now.Truncate(c.every)]++
					}
				}
			}
			for period, n := range inPeriod {
				if n != c.perPeriod {
					t.Errorf("%d snapshots in the period from %s", n, period)
				}
			}
			for i := range 3 {
				if n := saved[fmt.Sprintf("cp-%d", i+1)]; n < c.least {
					t.Errorf("cp-%d has saved %d snapshots: %v", i+1, n, saved)
				}
			}
			if len(inPeriod) != 12 {
				t.Errorf("snapshots in %d of 12 periods", len(inPeriod))
			}
		})
	}
}

// TestRecord: what another program wrote into the record does not stop the snapshots, and
// neither does a clock that was wrong.
func TestRecord(t *testing.T) {
	api, now := kubetest.NewMemory(), time.Date(2030, 1, 1, 1, 0, 0, 0, time.UTC)
	check(t, api.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: recordName}, Data: map[string]string{
		"cp-2": "text", "cp-3": `{"time": "2031-01-01T00:00:00Z", "every": 3600000000000}`, "cp-4": `{"time": "2029-01-01T00:00:00Z", "every": 3600000000000}`,
	}}))
	r := &Run{API: api, Node: "cp-1", Own: Entry{Every: 24 * time.Hour}, Now: func() time.Time { return now }}
	r.Save = func(context.Context) (time.Time, string, error) { return now, "a", nil }
	check(t, workflow.Run(t.Context(), RunPhases(), r, workflow.Options{}))
	record, err := ReadRecord(t.Context(), api)
	check(t, err)
	if _, left := record["cp-4"]; !r.Saved || left || !record["cp-1"].Time.Equal(now) {
		t.Errorf("saved: %t; record %v", r.Saved, record)
	}
}

// TestSetup: the units are written once, and removed with the node's entry.
func TestSetup(t *testing.T) {
	h, api := hosttest.NewMemory(), kubetest.NewMemory()
	h.SetService(unit+".timer", host.ServiceStatus{Exists: true})
	s := &Setup{
		Host: h, API: api, Node: "cp-1", Now: time.Now, Executable: func() (string, error) { return "/usr/local/bin/hactl", nil },
		Dir: "/var/lib/hactl/snapshots", Every: 12 * time.Hour, Keep: 5, VerifyEvery: 3, Recipients: []string{"age1abc"},
	}
	run := func(p workflow.Phase[Setup]) (changed int) {
		check(t, workflow.Run(t.Context(), []workflow.Phase[Setup]{p}, s, workflow.Options{Notify: func(e workflow.Event) {
			if e.Kind == workflow.Finished {
				changed++
			}
		}}))
		return changed
	}
	if run(EnablePhase()) != 1 || run(EnablePhase()) != 0 {
		t.Error("the second run is not the one that changes nothing")
	}
	data, err := h.ReadFile(t.Context(), serviceFile)
	check(t, err)
	for _, want := range []string{"schedule run --directory=/var/lib/hactl/snapshots --every=12h0m0s --keep=5 --verify-every=3 --recipient=age1abc\n", "ProtectSystem=strict\n", "RestrictNamespaces=net\n", "ReadWritePaths=-/var/lib/hactl -/run\n"} {
		if !strings.Contains(string(data), want) {
			t.Errorf("the service lacks %q:\n%s", want, data)
		}
	}
	recorded := Setup{Host: h}
	recorded.Recorded(t.Context())
	if got := recorded.Every; got != 12*time.Hour {
		t.Errorf("every %s", got)
	}
	check(t, h.WriteFile(t.Context(), "/etc/hactl/keys", nil, 0o600))
	s.Dir, s.Storage = "s3://backup/a", s3.Config{Endpoint: "https://s3.example.com", CredentialsFile: "/etc/hactl/keys"}
	run(EnablePhase())
	s = &Setup{Host: h, API: api, Node: "cp-1", Now: time.Now}
	if !s.Recorded(t.Context()) || run(EnablePhase()) != 0 {
		t.Errorf("what is recorded differs from the unit: %+v", s)
	}
	check(t, change(t.Context(), api, time.Now(), func(r Record) { r["cp-1"] = Entry{Time: time.Now()} }))
	run(DisablePhase())
	if record, err := ReadRecord(t.Context(), api); err != nil || len(record) > 0 || Made(t.Context(), h) {
		t.Errorf("left: %v, %v", record, err)
	}
}

// TestRefused: a timer that cannot work, or that others could read along, is not set up.
func TestRefused(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		mode fs.FileMode
		keep int
		says string
	}{
		"Good":     {"/etc/hactl/passphrase", 0o600, 5, ""},
		"Readable": {"/etc/hactl/passphrase", 0o644, 5, "other users can read"},
		"Missing":  {"/etc/hactl/other", 0o600, 5, "a file that it can read"},
		"Tmp":      {"/tmp/passphrase", 0o600, 5, "does not survive a restart"},
		"Keep":     {"", 0, 1, "--keep must be at least 2"},
	} {
		t.Run(name, func(t *testing.T) {
			h := hosttest.NewMemory()
			if c.file != "" && name != "Missing" {
				check(t, h.WriteFile(t.Context(), c.file, []byte("x"), c.mode))
			}
			s := &Setup{Host: h, Every: time.Hour, Keep: c.keep, PassphraseFile: c.file}
			err := s.check(t.Context())
			var fault *faults.Fault
			if (c.says == "") != (err == nil) || err != nil && (!errors.As(err, &fault) || !strings.Contains(fault.What, c.says) || len(fault.Fixes) == 0) {
				t.Errorf("got %v, want %q", err, c.says)
			}
		})
	}
}

// TestVerify: two nodes in turn verify every third snapshot of the cluster and, after a failure,
// the next one and that of the node that failed. Without an API, a host verifies its first snapshot and every third.
func TestVerify(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Date(2030, 1, 1, 1, 0, 0, 0, time.UTC)
	start = start.Truncate(3 * day).Add(time.Hour) // where the count of a host begins
	for name, c := range map[string]struct {
		host bool
		bad  int // the day whose snapshot is bad, from 0
		want string
	}{
		"Good": {false, -1, "v..v..v.."}, "Bad": {false, 3, "v..vvv..v"}, "Host": {true, -1, "v..v..v.."},
	} {
		t.Run(name, func(t *testing.T) {
			api, got := kubetest.NewMemory(), ""
			own, proven := map[string]Entry{}, map[string]string{}
			for i := range 9 {
				now, node := start.Add(time.Duration(i)*day+20*time.Hour), fmt.Sprintf("cp-%d", i%2+1)
				if c.host {
					node = "etcd-1"
				}
				r := &Run{API: api, Node: node, Own: Entry{Every: day, Time: own[node].Time}, VerifyEvery: 3, Now: func() time.Time { return now }}
				if c.host {
					r.API = nil
				}
				r.Save = func(context.Context) (time.Time, string, error) { return now, fmt.Sprintf("/snapshots/%d", i), nil }
				verified := "."
				r.Verify = func(context.Context) (string, error) {
					verified = "v"
					if i == c.bad {
						return "it is damaged", nil
					}
					return "", nil
				}
				check(t, workflow.Run(t.Context(), RunPhases(), r, workflow.Options{}))
				if verified == "v" && i != c.bad {
					proven[node] = fmt.Sprint(i)
				}
				if r.Own.Proven != proven[node] && !c.host {
					t.Errorf("day %d: %s keeps snapshot %q, want %q", i, node, r.Own.Proven, proven[node])
				}
				own[node] = r.Own
				got += verified
			}
			if got != c.want {
				t.Errorf("verified %s, want %s", got, c.want)
			}
		})
	}
}

// TestEnvironment: the service reaches a bucket as the shell did, and no unit has the
// password of the proxy.
func TestEnvironment(t *testing.T) {
	h, ctx := hosttest.NewMemory(), t.Context()
	h.SetService(unit+".timer", host.ServiceStatus{})
	check(t, h.WriteFile(ctx, "/etc/hactl/keys", nil, 0o600))
	s := &Setup{
		Host: h, Executable: func() (string, error) { return "/usr/bin/hactl", nil }, Every: time.Hour, Keep: 2, Plain: true,
		Dir: "s3://backup/a", Storage: s3.Config{CredentialsFile: "/etc/hactl/keys"},
		Environ: []string{"HTTPS_PROXY=http://u:secret@proxy", `AWS_PROFILE=a"b`, "AWS_SECRET_ACCESS_KEY=x", "HOME=/root"},
	}
	check(t, workflow.Run(ctx, []workflow.Phase[Setup]{EnvironmentPhase(), EnablePhase()}, s, workflow.Options{}))
	data, _ := h.ReadFile(ctx, environmentFile)
	info, _ := h.Stat(ctx, environmentFile)
	if want := `AWS_PROFILE="a\"b"` + "\n" + `HTTPS_PROXY="http://u:secret@proxy"` + "\n"; string(data) != want || info.Mode != 0o600 {
		t.Errorf("mode %s:\n%s", info.Mode, data)
	}
	data, _ = h.ReadFile(ctx, serviceFile)
	if text := string(data); !strings.Contains(text, "EnvironmentFile=-"+environmentFile) || strings.Contains(text, "secret") {
		t.Errorf("the unit:\n%s", text)
	}
	check(t, DisablePhase().Apply(ctx, s))
	if nodefiles.Any(ctx, h, environmentFile) {
		t.Error("the password is left")
	}
}

// TestRemovedNode: its snapshot no longer counts, unlike that of a node that is only down.
func TestRemovedNode(t *testing.T) {
	for latestOn, saves := range map[string]bool{"cp-2": false, "cp-3": true} {
		api, now := kubetest.NewMemory(), time.Date(2030, 1, 1, 1, 0, 0, 0, time.UTC)
		for _, name := range []string{"cp-1", "cp-2"} {
			check(t, api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}}))
		}
		check(t, change(t.Context(), api, now, func(r Record) { r[latestOn] = Entry{Time: now, Every: 24 * time.Hour} }))
		r := &Run{API: api, Node: "cp-1", Own: Entry{Every: 24 * time.Hour}, Now: func() time.Time { return now }}
		r.Save = func(context.Context) (time.Time, string, error) { return now, "a", nil }
		check(t, workflow.Run(t.Context(), RunPhases(), r, workflow.Options{}))
		record, err := ReadRecord(t.Context(), api)
		check(t, err)
		if _, kept := record[latestOn]; r.Saved != saves || kept == saves {
			t.Errorf("with the latest on %s: saved: %t; record %v", latestOn, r.Saved, record)
		}
	}
}
