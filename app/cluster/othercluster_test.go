package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

func TestRebootRefusesTheHostsOfAnotherCluster(t *testing.T) {
	for name, c := range map[string]struct {
		mistake func(*site)
		says    string
	}{
		"OtherName":     {func(s *site) { s.set("ClusterConfiguration", "clusterName: staging") }, `the file describes "staging"`},
		"OtherEndpoint": {func(s *site) { s.edit("10.0.0.100", "10.0.0.101") }, "has the endpoint 10.0.0.100:16443"},
		"OtherCA":       {func(s *site) { s.Machines["cp-2"].CACertHash = "sha256:0123" }, "belong to different clusters"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				c.mistake(s)
				s.rebootAll().exits(faults.CodeUnsafe, c.says).unchanged()
			})
		})
	}
}

func TestWorkersIdentifyAClusterWithoutControlPlanes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.wipe(name)
		}
		s.edit("10.0.0.100", "10.0.0.101")
		s.reset().exits(faults.CodeUnsafe, "has the endpoint 10.0.0.100:16443").unchanged()
	})
}

// The silent host may have a cluster.
func TestCreationWaitsForItsOnlyControlPlane(t *testing.T) {
	simulate(t, "drain-checks", func(s *site) {
		s.input()
		s.powerOff("cp-1")
		s.plan().exits(faults.CodeUnsafe, "cp-1").unchanged()
	})
}
