package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

// play shows a join in which one host succeeds, and one fails with text for the terminal.
func play(d display, hosts int) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	d.event(cluster.Event{Kind: workflow.Started, At: now, Step: "join", Steps: hosts})
	on := func(host int, e cluster.Event) {
		e.Host, e.Step, e.At = fmt.Sprintf("worker-%02d", host), "join", now
		d.event(e)
	}
	for i := range hosts {
		on(i+1, cluster.Event{Kind: workflow.Started})
	}
	on(1, cluster.Event{Kind: workflow.Progress, Phase: "preflight", Reason: "pulling\nregistry.k8s.io/kube-proxy:v1.37.1"})
	on(2, cluster.Event{Kind: workflow.Finished, Phase: "preflight"})
	now = now.Add(20 * time.Second)
	d.tick(now)
	on(1, cluster.Event{Kind: workflow.Finished, Elapsed: 20 * time.Second})
	on(2, cluster.Event{Kind: workflow.Failed, Elapsed: 20 * time.Second, Reason: "\x1b[2Jno room"})
	d.tick(now)
	d.flush(now)
}

func TestDisplays(t *testing.T) {
	var terminal, log, lines strings.Builder
	play(&live{out: &terminal, size: func() (int, int) { return 80, 6 }}, 50)
	play(&plain{out: &log}, 2)
	play(jsonLines{&lines}, 2)
	goldentest.Check(t, "live.golden", []byte(strings.NewReplacer("\x1b", "␛", "\r", "").Replace(terminal.String())))
	goldentest.Check(t, "plain.golden", []byte(log.String()))
	goldentest.Check(t, "json.golden", []byte(lines.String()))
}

func TestWarningIsShownOnceForAllHosts(t *testing.T) {
	var out strings.Builder
	v := newView(cli.Streams{Err: &out}, render.Text)
	for _, host := range []string{"b", "a", "b"} {
		v.Event(cluster.Event{Kind: workflow.Warning, Host: host, Reason: "swap is on"})
	}
	if v.Close(); out.String() != "warning: a, b: swap is on\n" {
		t.Errorf("got %q", &out)
	}
}

func TestConfirm(t *testing.T) {
	for _, c := range []struct {
		answer           string
		byName, accepted bool
	}{{"y\n", false, true}, {"\n", false, false}, {"", false, false}, {"y\n", true, false}, {"", true, false}, {"prod\r\n", true, true}} {
		var out strings.Builder
		f := &flags{byName: c.byName, Input: cluster.Input{Spec: &cluster.Spec{}}}
		f.Spec.Cluster.Name = "prod"
		r, err := render.New(render.Options{Err: &out})
		if err == nil {
			err = f.confirm(t.Context(), cli.Streams{In: strings.NewReader(c.answer), Err: &out}, r, &cluster.Result{})
		}
		if (err == nil) != c.accepted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
