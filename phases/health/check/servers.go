package check

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// lapseLimit is how long Service default/kubernetes can list an API server that is gone: its lease
// lasts 15 s, and the others update the list every 10 s.
const lapseLimit = 30 * time.Second

type apiServer struct {
	node string
	api  kube.API
}

// askServers returns the API servers that answer this machine directly, and those that do not.
func (s *starter) askServers(ctx context.Context, limit time.Duration) (answering, silent []apiServer) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all, errs := make([]apiServer, len(s.Setup.APIServers)), make([]error, len(s.Setup.APIServers))
	var group sync.WaitGroup
	for i, target := range s.Setup.APIServers {
		all[i] = apiServer{target.Node, s.DialServer("https://" + netip.AddrPortFrom(target.Addresses[0], target.Port).String())}
		group.Go(func() { _, errs[i] = all[i].api.Raw(ctx, "/version") })
	}
	group.Wait()
	for i, server := range all {
		if errs[i] == nil {
			answering = append(answering, server)
		} else {
			silent = append(silent, server)
		}
	}
	return answering, silent
}

// dropLapsedServers waits for Kubernetes to stop listing the API servers that have just gone, as
// after a recovery. A server that stays on the list is checked like any other.
func (s *starter) dropLapsedServers(ctx context.Context) {
	if s.OwnNode { // reachableServers leaves them out
		return
	}
	_ = wait.For(ctx, min(lapseLimit, s.patience()), wait.Condition{
		What: "Service default/kubernetes lists only API servers that answer",
		Check: func(ctx context.Context) (bool, string, error) {
			answering, silent := s.askServers(ctx, 2*firstTry)
			outsideTheirNetwork := len(answering) == 0 && s.Node == ""
			if len(silent) == 0 || outsideTheirNetwork {
				return true, "", nil
			}
			listed := discoveryv1.EndpointSlice{ObjectMeta: s.cluster.servers.ObjectMeta}
			if err := s.API.Get(ctx, &listed); err == nil {
				s.cluster.servers = listed
				s.Setup.APIServers = s.cluster.apiServers()
			}
			return false, silent[0].node + " does not answer", nil
		},
	})
}

// reachableServers returns the API servers that answer this machine directly, or else whichever
// the endpoint leads to. The paths are those of the others.
func (s *starter) reachableServers(ctx context.Context) (servers []apiServer, others []Path) {
	servers, silent := s.askServers(ctx, min(wait.Busy, s.patience()))
	for _, server := range silent {
		for _, kind := range []Kind{Kubelet, APIToPod} {
			others = append(others, Path{Kind: kind, From: server.node}.with(Unchecked, "this machine does not reach that API server directly"))
		}
	}
	if s.OwnNode { // a server that is down is not this node's fault
		s.Setup.APIServers = slices.DeleteFunc(s.Setup.APIServers, func(t Target) bool {
			return !slices.ContainsFunc(servers, func(a apiServer) bool { return a.node == t.Node })
		})
	}
	if len(servers) == 0 {
		servers = []apiServer{{"", s.API}}
	}
	return servers, others
}
