package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestRelocationWaitsForASilentWorker(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.renumber(planes...)
		s.file = strings.ReplaceAll(s.file, "10.0.0.100", "10.1.0.100")
		s.powerOff("worker-1")
		s.apply().exits(faults.CodeFailed, "the move is not finished")
		s.powerOn("worker-1")
		s.apply().exits(0).ran("worker-1: node set-address")
		equal(s, "the worker's server", "https://10.1.0.100:16443", s.Machines["worker-1"].Kubelet.Server)
		equal(s, "the record of the move", "", s.Machines["cp-1"].Disk[nodeinfo.MovesFile])
	})
}

func TestRelocationOfEtcdNeedsConsentToRestartTheOnlyAPIServer(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file = withoutLine(withoutLine(s.file, "name: cp-2,"), "name: cp-3,")
		s.apply().exits(0)
		s.renumber("etcd-2")
		s.apply().exits(faults.CodeUnsafe, "the only API server would restart", "--allow-outage").unchanged()
		s.in.AllowOutage = true
		s.apply().exits(0).ran("etcd-2: node set-address", "cp-1: node set-address")
	})
}

func TestRelocationRestartsFlannelOnlyWithTwoFamilies(t *testing.T) {
	for ranges, restarts := range map[string]bool{
		`{podSubnet: 10.244.0.0/16}`: false,
		`{podSubnet: "10.244.0.0/16,fd00:10:244::/56", serviceSubnet: "10.96.0.0/12,fd00:10:96::/112"}`: true,
	} {
		simulate(t, "stacked", func(s *site) {
			s.set("ClusterConfiguration", "networking: "+ranges)
			s.apply().exits(0)
			s.renumber("worker-1")
			equal(s, "flannel restarts with "+ranges, restarts, strings.Contains(s.plan().exits(0).text, "restart flannel"))
		})
	}
}

func TestRelocatedNodeIsChecked(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.renumber("worker-1")
		s.Checked = nil
		s.apply().exits(0)
		equal(s, "worker-1 is checked", true, strings.Contains(strings.Join(s.Checked, ","), "worker-1"))
	})
}

func TestRelocationLeavesAWorkingEndpointToItsOwnPlan(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.renumber("cp-2")
		s.edit("10.0.0.100", "10.0.0.101")
		s.plan().exits(0, "cp-2: it uses an address that has changed").lacks("move workers", "other control planes")
	})
}

func TestAnotherEndpointInTheFileIsNoRelocationOfABrokenCluster(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.expireAllPlanes()
		s.edit("10.0.0.100", "10.0.0.101")
		s.apply().exits(faults.CodeUnsafe).unchanged()
	})
}
