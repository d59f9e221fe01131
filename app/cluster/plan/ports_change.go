package plan

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/trial"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// changesPort reports whether the plan is to give the endpoint of a running cluster another port.
func (b *builder) changesPort() bool {
	c := b.State.Cluster
	if b.Intent != view.Converge || c == nil || c.Config == nil {
		return false
	}
	hasEndpoints := !c.Config.ControlPlaneEndpoint.IsZero() && !b.Spec.Cluster.ControlPlaneEndpoint.IsZero()
	return hasEndpoints && b.EndpointOf(c.Config).Port != b.EndpointOf(&b.Spec.Cluster).Port
}

// lacksPort reports whether the control planes' load balancers have yet to get the file's port in a configuration.
func (a *applier) lacksPort(c *config.Cluster) bool {
	return c.LoadBalancer != nil && a.changesPort() && a.endpointMoves(c)
}

// awaitsPort reports whether a manifest may send pods to a port that nothing serves yet.
func (p *addonPlanner) awaitsPort(m *spec.Manifest) bool {
	hasEndpoint := bytes.Contains(m.Content, []byte(p.Spec.Cluster.ControlPlaneEndpoint.Host))
	return hasEndpoint && p.hasPodNetwork() && p.lacksPort(p.cluster)
}

// checkLeavingBalancers refuses a new port while an absent load balancer host can still take the endpoint's address.
// Such a host gets no new port, and leaves only after the endpoint has moved.
func (a *applier) checkLeavingBalancers() {
	old := a.EndpointOf(a.State.Cluster.Config)
	next := a.EndpointOf(&a.Spec.Cluster)
	if !a.changesPort() || old.Host != next.Host || len(a.Spec.Present(spec.LoadBalancer)) == 0 {
		return
	}
	for _, h := range a.Answering(spec.LoadBalancer) {
		if lb := a.Facts(h).LoadBalancer; h.Absent && lb.Running && !lb.Serves(next.Port) {
			a.refusals.Add(h.Name, faults.CodeUnsafe.Fault("it cannot leave in the run that changes the endpoint's port",
				errors.New("it may hold the endpoint's address until the end, without the new port"),
				fmt.Sprintf("keep port %d in the file for this run, and change it in the next", old.Port)))
		}
	}
}

// tryNextPort has the control planes try a new port on each load balancer host. The move itself only tries the
// one that holds the address, so a closed port on another would show at the next failover.
func (p *preparer) tryNextPort() {
	mayMove := p.changesPort() && len(p.awaitedServers()) == 0
	balancers := where(p.Present(spec.LoadBalancer), func(h spec.Host) bool { return !p.isNew(h) })
	if !mayMove || p.options.SkipCheck || len(balancers) == 0 {
		return
	}
	try := action(p.lead, step.Try).does(step.Reads)
	try.Orders = trial.PortOrders(p.View, balancers, p.EndpointOf(&p.Spec.Cluster).Port)
	p.add(step.Stage{Name: "try network", Pace: step.Serial}, task(p.lead, "the endpoint gets another port", try))
}
