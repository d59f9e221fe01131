package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/phases"
)

func TestLastControlPlaneStaysUntilItsSuccessorIsUp(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("ClusterConfiguration", "controlPlaneEndpoint: 10.0.0.100:6443")
		s.apply().exits(0)
		s.add("cp-2", "control-plane")
		s.markAbsent("cp-1")
		s.plan().exits(0)
		s.powerOff("cp-2")
		s.plan().exits(phases.CodeUnsafe, "cp-1", "no other control plane can take over")
	})
}

func TestRemovalNamesTheKeysThatKubesprayHasLeft(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-3"].Disk[plan.RetiredService] = "unit"
		s.markAbsent("cp-3")
		s.apply().exits(0, "cp-3 keeps the keys", "/etc/ssl/etcd")
	})
}
