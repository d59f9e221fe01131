package cluster_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestCheckBeforeChangesRunsOnAHostThatHasJoined(t *testing.T) {
	for name, leaving := range map[string][]string{"All": {"cp-1", "cp-2", "cp-3"}, "OnlyTheLead": {"cp-1"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				for _, old := range leaving {
					s.markAbsent(old)
					s.add("a"+old, "control-plane") // the new hosts come first by name
				}
				var checkers []nodeinfo.Role
				s.Before = func(m *clustertest.Machine, line string) error {
					if strings.HasPrefix(line, "hactl check") {
						checkers = append(checkers, m.Role)
					}
					return nil
				}
				s.apply().exits(0)
				equal(s, "checks before and after", true, len(checkers) >= 2)
				equal(s, "roles of the hosts that check", []nodeinfo.Role{nodeinfo.ControlPlane}, slices.Compact(checkers))
			})
		})
	}
}
