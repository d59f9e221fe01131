package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestUnfitHostsAreRefusedTogether(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input()
		s.Machines["cp-1"].Resources = nodeinfo.Resources{CgroupV1: true}
		s.Machines["cp-2"].Resources = nodeinfo.Resources{CPUs: 1, MemoryMiB: 960}
		s.Machines["cp-3"].Resources = nodeinfo.Resources{MissingControllers: []string{"memory"}}
		s.Machines["worker-1"].Resources = nodeinfo.Resources{CPUs: 1, MemoryMiB: 960, DiskMiB: 2300, FreeMiB: 600}
		s.apply().exits(3, "4 hosts", "cgroup v1", "processors: 1", "memory: 960", "cp-3: add cgroup_enable=memory", "600 of 2300")
		s.unchanged()

		s.file += "---\n{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, failCgroupV1: false}\n"
		s.edit("name: cp-2,", "name: cp-2, nodeRegistration: {ignorePreflightErrors: [NumCPU, Mem]},")
		s.Machines["cp-3"].Resources.Ignored = []string{"all"}
		s.Machines["worker-1"].Resources.FreeMiB = 1500
		s.apply().exits(0)
	})
}
