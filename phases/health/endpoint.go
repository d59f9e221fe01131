package health

import (
	"context"
	"net/netip"
	"time"
)

// endpointTries is how many connections a control plane opens to the endpoint at most.
const endpointTries = 12

// reachFromBehind is reach for a control plane, which may be one of the endpoint's servers. Some load
// balancers lose each connection that they lead back to its sender, so one lost connection proves
// nothing. Further ones begin within the same time limit, until one gets an answer.
func (t *Task) reachFromBehind(ctx context.Context, s *APIServer, via netip.Addr, ca []byte) {
	limit := t.timeouts().Source
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	results := make(chan APIServer, endpointTries)
	try := func(s APIServer) {
		t.reach(ctx, &s, via, ca)
		results <- s
	}
	blank := *s
	go try(blank)
	next := time.NewTimer(limit / 4)
	defer next.Stop()
	for begun, ended := 1, 0; ended < begun; {
		select {
		case <-next.C:
		case *s = <-results:
			ended++
			if s.State != Timeout && s.State != Closed {
				return
			}
		}
		if begun < endpointTries && ctx.Err() == nil {
			begun++
			go try(blank)
			next.Reset(limit / 2 / endpointTries)
		}
	}
}
