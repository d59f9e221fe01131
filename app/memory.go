package app

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/phases/etcd/member"
)

// evictionMiB is the memory that a kubelet keeps free by default (evictionHard, memory.available).
const evictionMiB = 100

// memoryChecks refuses a control plane whose kubelet would not admit all static pods with the cluster's memoryRequests.
func (m *Machine) memoryChecks(t *NodeTasks, c *config.Init, etcd *member.Task) []faults.Check {
	if etcd == nil || c.Cluster.MemoryRequests == (config.PodMemory{}) {
		return nil
	}
	return []faults.Check{{Name: "MemoryRequests", Run: func(ctx context.Context) error {
		n, err := started(ctx, c, &t.ControlPlane, etcd)
		has := int64(requirements.OfKernel(ctx, m.Host).MemoryMiB)
		if err != nil || has == 0 { // another check reports the error
			return nil
		}
		var requested int64
		for _, pod := range n.Pods {
			for _, container := range pod.Spec.Containers {
				requested += container.Resources.Requests.Memory().Value() >> 20
			}
		}
		if requested+evictionMiB <= has {
			return nil
		}
		why := fmt.Errorf("they request %d MiB, the kubelet keeps %d MiB free, and it has %d MiB", requested, evictionMiB, has)
		return faults.CodePreflight.Fault("the control plane's pods do not fit into this machine's memory", why,
			"give it more memory, or lower memoryRequests in HighAvailability")
	}}}
}
