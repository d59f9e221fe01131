package node

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/maintenance"
)

// ReloadInput is what Reload needs from its caller.
type ReloadInput struct {
	// Files are absolute paths. From is a directory with their new content at the same paths, or "".
	Files       []string
	From        string
	AllowOutage bool
	// Limit is how long a component may take to work again.
	Limit time.Duration
}

// Reload restarts the components of this machine that have read an earlier version of a file.
// If one fails with new content, the previous files come back.
func Reload(ctx context.Context, a *app.App, in ReloadInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	m, err := a.Begin(ctx, false, "hactl node reload")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s, err := inspectFully(ctx, m)
	if err != nil {
		return nil, err
	}
	t := s.localTask()
	t.AllowOutage, t.Limit = in.AllowOutage, in.Limit
	if err := s.addPods(ctx, t); err != nil {
		return nil, err
	}
	if m.Runtime == nil {
		m.OpenRuntime(s.preparation(ctx).Socket)
	}
	t.Runtime = m.Runtime
	if s.Role == nodeinfo.ControlPlane {
		t.Endpoint = m.DialAPI(m.Host, "", app.AdminKubeconfigs)
	} else if s.Role == nodeinfo.Worker {
		t.Endpoint = m.DialAPI(m.Host, "", []string{nodefiles.Conf("kubelet.conf")})
	}
	if t.Restarter != nil {
		t.Restarter.Timeouts.ControlPlane = in.Limit
	}
	return s.run(ctx, maintenance.ReloadPhases(in.Files, in.From), t, "reloaded", notify)
}

// findReaders adds to the facts what Reload would restart for the files.
func (s *survey) findReaders(ctx context.Context, files []string) {
	t := s.localTask()
	for _, file := range files {
		readers := t.Readers(ctx, file)
		if len(readers) == 0 {
			continue
		}
		if s.Readers == nil {
			s.Readers = map[string][]string{}
		}
		s.Readers[file] = readers
		if t.Pods == nil && slices.ContainsFunc(readers, maintenance.IsPod) {
			s.ok(s.addPods(ctx, t))
		}
		if outdated, err := t.Outdated(ctx, file); s.ok(err) && len(outdated) > 0 {
			s.Unread = append(s.Unread, file)
		}
	}
}
