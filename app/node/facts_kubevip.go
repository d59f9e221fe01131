package node

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
)

// readKubeVIP needs the addresses. It also reads the manifest on a machine that has yet to join.
func (s *survey) readKubeVIP(ctx context.Context) {
	k := holders.Static(ctx, s.m.Host, s.NodeName)
	if k == nil {
		return
	}
	if socket, err := s.m.RuntimeSocket(ctx); err == nil && s.Role != nodeinfo.None {
		if s.m.Runtime == nil {
			s.m.OpenRuntime(socket)
		}
		limited, cancel := context.WithTimeout(ctx, probeLimit)
		defer cancel()
		filter := cri.Filter{Namespace: k.Pod.Namespace, Pod: k.Pod.Name, Name: k.Container}
		containers, _ := s.m.Runtime.Containers(limited, filter) // the search for damage names a runtime that does not answer
		k.SetState(kubeVIPState(containers))
	}
	k.Holds = slices.ContainsFunc(k.Addresses, func(a string) bool { return slices.Contains(s.Addresses, a) })
	s.KubeVIP = &k.KubeVIP
}

// kubeVIPState takes the containers of a kube-vip, the newest first.
func kubeVIPState(containers []cri.Container) kubevip.State {
	switch {
	case len(containers) == 0:
		return kubevip.Stopped
	case containers[0].State == cri.Running:
		return kubevip.Running
	case containers[0].State == cri.Exited && containers[0].Attempt > 0:
		return kubevip.Exiting
	}
	return kubevip.Starting
}
