package node

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/holders"
	"github.com/hactl/hactl/internal/nodeinfo"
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
		_ = k.Observe(limited, s.m.Runtime) // the search for damage names a runtime that does not answer
	}
	k.Holds = slices.ContainsFunc(k.Addresses, func(a string) bool { return slices.Contains(s.Addresses, a) })
	s.KubeVIP = &k.KubeVIP
}
