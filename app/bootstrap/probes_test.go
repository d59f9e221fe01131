package bootstrap_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

// answering returns an application whose API server gives this answer to the kubelet's probes.
func answering(p app.Ports, status staticpods.StatusError) *app.App {
	healthy := p.Healthy
	p.Healthy = func(ctx context.Context, url string) error {
		if strings.HasSuffix(url, ":6443/livez") {
			return status
		}
		return healthy(ctx, url)
	}
	return &app.App{Ports: p}
}

func TestNewControlPlaneEndsWithItsProbes(t *testing.T) {
	type command func(t *testing.T, status staticpods.StatusError, ignore []string, notify func(workflow.Event)) error
	commands := map[string]command{
		"Init": func(t *testing.T, status staticpods.StatusError, ignore []string, notify func(workflow.Event)) error {
			w, in := apptest.NewWorld(t), apptest.Input()
			in.Config.Node.IgnorePreflight = ignore
			_, err := bootstrap.Init(t.Context(), answering(w.Ports(), status), in, func(string) {}, notify)
			return err
		},
		"Join": func(t *testing.T, status staticpods.StatusError, ignore []string, notify func(workflow.Event)) error {
			w, in := apptest.NewJoinWorld(t), apptest.Plane()
			in.Config.Node.IgnorePreflight = ignore
			_, err := bootstrap.Join(t.Context(), answering(w.Ports(), status), in, func(string) {}, notify)
			return err
		},
	}
	for name, c := range map[string]struct {
		status staticpods.StatusError
		ignore []string
		fails  bool
	}{
		"Refused": {status: 403, fails: true},
		"Ignored": {status: 403, ignore: []string{"probes"}},
		"Slow":    {status: 500},
	} {
		for commandName, run := range commands {
			t.Run(commandName+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var events []workflow.Event
					err := run(t, c.status, c.ignore, func(e workflow.Event) { events = append(events, e) })
					if (err != nil) != c.fails || c.fails && !strings.Contains(err.Error(), "its probes are refused") {
						t.Errorf("got %v", err)
					}
					warns := func(e workflow.Event) bool { return e.Kind == workflow.Warning && strings.Contains(e.Reason, "probes") }
					if warned := slices.ContainsFunc(events, warns); warned == c.fails {
						t.Errorf("it has warned: %t", warned)
					}
					if slices.ContainsFunc(events, func(e workflow.Event) bool { return e.Kind == workflow.Undone }) {
						t.Error("a phase was rolled back")
					}
				})
			})
		}
	}
}
