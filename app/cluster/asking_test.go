package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster/clustertest"
)

func TestWaitForANodeAsksForFewStatuses(t *testing.T) {
	running(t, func(s *site) {
		s.add("worker-2", "worker")
		var joined time.Time
		statuses := 0
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl join") {
				joined = time.Now()
			}
			isLate := !joined.IsZero() && time.Since(joined) < time.Minute
			s.Machines["worker-2"].Broken = isLate && s.Nodes["worker-2"] != nil
			if isLate && strings.HasPrefix(line, "hactl status") {
				statuses++
			}
			return nil
		}
		s.apply().exits(0)
		equal(s, "statuses in a minute", 4, statuses)
	})
}
