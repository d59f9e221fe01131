package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

// busyUntil makes a host repeat its preparation, as if it were slow, and returns when each command began.
func (s *site) busyUntil(host string, d time.Duration, then error) map[string]time.Duration {
	began, first := time.Now(), map[string]time.Duration{}
	s.Before = func(m *clustertest.Machine, line string) error {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "hactl "), " --")
		first[m.Hostname+": "+name] = time.Since(began)
		if m.Hostname != host || name != "node prepare" || strings.HasSuffix(line, "--dry-run") {
			return nil
		}
		if m.Busy = "download"; time.Since(began) < d {
			return nil
		}
		m.Busy = ""
		return then
	}
	return first
}

// TestSlowHostDelaysOnlyItself: the others are created and join meanwhile, and pull their images early.
func TestSlowHostDelaysOnlyItself(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		at := s.busyUntil("cp-3", time.Minute, nil)
		s.apply().exits(0)
		pulled, early := at["cp-2: config images pull"]
		if !early || pulled > at["cp-1: init"] || max(at["cp-2: join"], at["worker-1: join"]) >= time.Minute || at["cp-3: join"] <= at["cp-3: node prepare"] {
			t.Errorf("the commands began at %v", at)
		}
	})
}

func TestSlowHostFails(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.busyUntil("cp-3", time.Minute, errors.New("the disk is full"))
		s.apply().exits(faults.CodeFailed, "the disk is full")
		s.neverRan("cp-3: hactl join")
		if !slices.ContainsFunc(s.Changes, func(c string) bool { return strings.Contains(c, "token delete") }) {
			t.Error("the token is left")
		}
		s.Before = nil
		s.apply().exits(0)
	})
}

func TestFailedRunBeginsNoEmptyStage(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.busyUntil("cp-1", 0, errors.New("the disk is full"))
		in := s.input()
		var stages []string
		in.Access.Notify = func(e cluster.Event) {
			if e.Host == "" {
				stages = append(stages, e.Step)
			}
		}
		s.saw(cluster.Apply(s.Context(), in)).exits(faults.CodeFailed, "the disk is full")
		if len(stages) == 0 || slices.Contains(stages, "delete token") {
			t.Errorf("without a token, these stages began: %q", stages)
		}
	})
}
