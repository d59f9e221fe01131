package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/reach"
	"github.com/hactl/hactl/phases/shared/firewall"
)

const (
	kubeletPort    = 10250
	etcdClientPort = 2379
	etcdPeerPort   = 2380
	// tokenLeeway is how far in its future an API server accepts the token of a pod, which another
	// one has issued (go-jose, jwt.DefaultLeeway).
	tokenLeeway = time.Minute
	// notableSkew is where hactl status begins to warn.
	notableSkew = 5 * time.Second
)

// tryNetwork comes before all other stages: it opens the firewalls, if the file asks for that, and has
// the new hosts try the others.
func (p *preparer) tryNetwork() {
	all := p.Present(allRoles...)
	p.openFirewalls(where(all, func(h spec.Host) bool { return p.Facts(h).FirewallClosed }))
	if p.Intent == view.Rebuild { // a failed trial would end the run
		all = where(all, func(h spec.Host) bool { return !h.Role.Untrusted() })
	}
	fresh := where(all, p.isNew)
	if len(fresh) == 0 || p.options.SkipCheck {
		return
	}
	p.compareClocks(all, fresh)
	orders := p.orders(all, p.isNew)
	if len(orders) > 0 {
		trial := action(fresh[0], step.Try).does(step.Reads)
		trial.Orders = orders
		p.add(step.Stage{Name: "try network", Pace: step.Serial}, task(fresh[0], "hosts are new", trial))
	}
}

// compareClocks compares each new host with the first control plane. The time that an answer took
// counts in a clock's favor.
func (p *preparer) compareClocks(all, fresh []spec.Host) {
	reference := p.Facts(p.lead)
	for _, h := range fresh {
		own := p.Facts(h)
		if reference == nil || len(all) < 2 {
			return
		}
		skew := ((own.ClockAhead - reference.ClockAhead).Abs() - own.ClockError - reference.ClockError).Round(time.Second)
		what := fmt.Sprintf("its clock differs from that of %s by %s", p.lead.Name, skew)
		if skew > tokenLeeway && h.Role == spec.ControlPlane || skew > 5*time.Minute && h.Role != spec.LoadBalancer {
			p.refusals.Add(h.Name, phases.CodePreflight.Fault(what, errors.New("one would take the other's new certificates or tokens for not valid yet"),
				"synchronize all hosts with the same time servers; see: timedatectl"))
		} else if skew > notableSkew {
			p.note("%s: %s; synchronize them", h.Name, what)
		}
	}
}

// balances reports whether a host runs hactl's load balancer.
func (p *preparer) balances(h spec.Host) bool {
	return h.Role == spec.LoadBalancer || h.Role == spec.ControlPlane && p.Spec.Cluster.LoadBalancer != nil
}

// traffic returns what one host sends to another.
func (p *preparer) traffic(from, to spec.Host) reach.Peer {
	c := &p.Spec.Cluster
	peer := reach.Peer{Address: to.Address}
	api := p.Spec.APIServer(to).Port
	member := func(h spec.Host) bool {
		return h.Role == spec.Etcd || h.Role == spec.ControlPlane && c.Etcd.External == nil && c.Datastore == nil
	}
	for port, needed := range map[uint16]bool{
		kubeletPort:    from.Role == spec.ControlPlane && to.Role.IsNode(),
		etcdClientPort: member(to) && (member(from) || from.Role == spec.ControlPlane),
		etcdPeerPort:   member(to) && member(from),
	} {
		if needed {
			peer.TCP = append(peer.TCP, port)
		}
	}
	if to.Role == spec.ControlPlane && from.Role != spec.Etcd {
		peer.TCP = append(peer.TCP, api)
	}
	if from.Role.IsNode() && p.balances(to) {
		peer.TCP = append(peer.TCP, cmp.Or(c.ControlPlaneEndpoint.Port, api))
	}
	for _, port := range p.Spec.Ports {
		number, protocol := port.Port()
		switch {
		case !from.Role.IsNode() || !to.Role.IsNode():
		case protocol == "tcp":
			peer.TCP = append(peer.TCP, number)
		default:
			peer.Send = append(peer.Send, port)
		}
	}
	peer.TCP = slices.Compact(slices.Sorted(slices.Values(peer.TCP)))
	if p.Spec.PodNetwork != "" && from.Role.IsNode() && to.Role.IsNode() && !slices.Contains(peer.Send, firewall.Flannel) {
		peer.Send = append(peer.Send, firewall.Flannel)
	}
	if p.balances(from) && p.balances(to) && p.Spec.VirtualIP().IsValid() && p.Spec.VirtualIP().Is4() == from.Address.Is4() {
		peer.Send = append(peer.Send, firewall.VRRP)
	}
	return peer
}

// orders pairs each new host with all hosts other than workers, and a worker with its neighbors, so
// that the work grows linearly with the workers.
func (p *preparer) orders(all []spec.Host, isNew func(spec.Host) bool) map[string]*reach.Order {
	orders := map[string]*reach.Order{}
	orderOf := func(h spec.Host) *reach.Order {
		if orders[h.Name] == nil {
			lb := p.Spec.Cluster.LoadBalancer
			orders[h.Name] = &reach.Order{Address: h.Address, Unicast: p.Spec.Keepalived.Unicast || lb != nil && lb.Unicast}
		}
		return orders[h.Name]
	}
	pair := func(from, to spec.Host) {
		if from.Name == to.Name || !isNew(from) && !isNew(to) {
			return
		}
		peer := p.traffic(from, to)
		if len(peer.TCP)+len(peer.Send) == 0 {
			return
		}
		f := p.Facts(to)
		peer.Running = !f.Bare() || f.LoadBalancer.Running
		sender, receiver := orderOf(from), orderOf(to)
		if !peer.Running {
			receiver.Listen = slices.Compact(slices.Sorted(slices.Values(append(receiver.Listen, peer.TCP...))))
		}
		receiver.Hear = slices.Compact(slices.Sorted(slices.Values(append(receiver.Hear, peer.Send...))))
		sender.Peers = append(sender.Peers, peer)
	}
	workers, servers := p.Present(spec.Worker), where(all, func(h spec.Host) bool { return h.Role != spec.Worker })
	for i, w := range workers {
		next := workers[(i+1)%len(workers)]
		pair(w, next)
		if len(workers) > 2 {
			pair(next, w)
		}
	}
	for _, server := range servers {
		for _, other := range all {
			pair(server, other)
			if other.Role == spec.Worker {
				pair(other, server)
			}
		}
	}
	balancers := where(all, p.balances)
	running := slices.ContainsFunc(p.Answering(allRoles...), func(h spec.Host) bool { return p.Facts(h).LoadBalancer.Installed })
	if free := p.Spec.VirtualIP(); free.IsValid() && p.State.Cluster == nil && len(balancers) > 0 && !running {
		orderOf(balancers[0]).Free = free
	}
	return orders
}
