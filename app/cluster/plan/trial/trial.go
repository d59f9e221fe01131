// Package trial works out which host sends what to which when the network is tried, before new hosts are
// set up. It adds no step.
package trial

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

const (
	kubeletPort    = 10250
	etcdClientPort = 2379
	etcdPeerPort   = 2380
)

// trial collects the orders of the hosts.
type trial struct {
	*view.View
	isNew  func(spec.Host) bool
	orders map[string]*trynetwork.Order
}

// Orders returns what the hosts do, by name. It pairs each new host with all hosts other than workers, and a
// worker with its neighbors, so that the work grows linearly with the workers.
func Orders(v *view.View, hosts []spec.Host, isNew func(spec.Host) bool) map[string]*trynetwork.Order {
	t := &trial{View: v, isNew: isNew, orders: map[string]*trynetwork.Order{}}
	workers := v.Present(spec.Worker)
	for i, w := range workers {
		next := workers[(i+1)%len(workers)]
		t.pair(w, next)
		if len(workers) > 2 {
			t.pair(next, w)
		}
	}
	for _, server := range hosts {
		if server.Role == spec.Worker {
			continue
		}
		for _, other := range hosts {
			t.pair(server, other)
			if other.Role == spec.Worker {
				t.pair(other, server)
			}
		}
	}
	if first := slices.IndexFunc(hosts, v.Balances); first >= 0 && t.needsFreeAddress() {
		t.orderOf(hosts[first]).Free = v.Spec.VirtualIP()
	}
	return t.orders
}

// PortOrders returns what the hosts do to try a port that load balancers are about to get. The control planes send,
// because a bad worker must not stop the change.
func PortOrders(v *view.View, balancers []spec.Host, port uint16) map[string]*trynetwork.Order {
	t := &trial{View: v, orders: map[string]*trynetwork.Order{}}
	for _, to := range balancers {
		receiver := t.orderOf(to)
		hasPort := v.Facts(to).LoadBalancer.Serves(port)
		if !hasPort {
			receiver.Listen = []uint16{port}
		}
		for _, from := range v.Present(spec.ControlPlane) {
			sender := t.orderOf(from)
			sender.Peers = append(sender.Peers, trynetwork.Peer{Address: to.Address, TCP: []uint16{port}, Running: hasPort})
		}
	}
	return t.orders
}

// needsFreeAddress reports whether the file has a virtual address that none of its hosts can hold yet.
func (t *trial) needsFreeAddress() bool {
	hasBalancer := func(h spec.Host) bool { return t.Facts(h).LoadBalancer.Installed }
	mayBeHeld := t.State.Cluster != nil || slices.ContainsFunc(t.Answering(view.AllRoles...), hasBalancer)
	return t.Spec.VirtualIP().IsValid() && !mayBeHeld
}

func (t *trial) orderOf(h spec.Host) *trynetwork.Order {
	if t.orders[h.Name] == nil {
		lb := t.Spec.Cluster.LoadBalancer
		unicast := t.Spec.Keepalived.Unicast || lb != nil && lb.Unicast
		t.orders[h.Name] = &trynetwork.Order{Address: h.Address, Unicast: unicast}
	}
	return t.orders[h.Name]
}

// pair lets one host send to another, if either is new.
func (t *trial) pair(from, to spec.Host) {
	if from.Name == to.Name || !t.isNew(from) && !t.isNew(to) {
		return
	}
	p := t.traffic(from, to)
	if len(p.TCP)+len(p.Send) == 0 {
		return
	}
	f := t.Facts(to)
	p.Running = !f.Bare() || f.LoadBalancer.Running
	sender := t.orderOf(from)
	sender.Peers = append(sender.Peers, p)
	receiver := t.orderOf(to)
	if !p.Running {
		receiver.Listen = sortedSet(append(receiver.Listen, p.TCP...))
	}
	receiver.Hear = sortedSet(append(receiver.Hear, p.Send...))
}

// traffic returns what one host sends to another in a running cluster.
func (t *trial) traffic(from, to spec.Host) trynetwork.Peer {
	p := trynetwork.Peer{Address: to.Address, TCP: t.clusterPorts(from, to)}
	if from.Role.IsNode() && to.Role.IsNode() {
		for _, port := range t.Spec.Ports {
			if number, protocol := port.Port(); protocol == "tcp" {
				p.TCP = append(p.TCP, number)
			} else {
				p.Send = append(p.Send, port)
			}
		}
		if t.Spec.PodNetwork != "" && !slices.Contains(p.Send, firewall.Flannel) {
			p.Send = append(p.Send, firewall.Flannel)
		}
	}
	p.TCP = sortedSet(p.TCP)
	virtual := t.Spec.VirtualIP()
	isOfItsFamily := virtual.IsValid() && virtual.Is4() == from.Address.Is4()
	if t.Balances(from) && t.Balances(to) && isOfItsFamily {
		p.Send = append(p.Send, firewall.VRRP)
	}
	return p
}

// clusterPorts returns the TCP ports of Kubernetes, etcd and the load balancer that one host uses on another.
func (t *trial) clusterPorts(from, to spec.Host) (ports []uint16) {
	if from.Role == spec.ControlPlane && to.Role.IsNode() {
		ports = append(ports, kubeletPort)
	}
	if t.runsEtcd(to) && (t.runsEtcd(from) || from.Role == spec.ControlPlane) {
		ports = append(ports, etcdClientPort)
	}
	if t.runsEtcd(to) && t.runsEtcd(from) {
		ports = append(ports, etcdPeerPort)
	}
	api := t.Spec.APIServer(to).Port
	if to.Role == spec.ControlPlane && from.Role != spec.Etcd {
		ports = append(ports, api)
	}
	if from.Role.IsNode() && t.Balances(to) {
		ports = append(ports, cmp.Or(t.Spec.Cluster.ControlPlaneEndpoint.Port, api))
	}
	return ports
}

func (t *trial) runsEtcd(h spec.Host) bool {
	isStacked := t.Spec.Cluster.Etcd.External == nil && t.Spec.Cluster.Datastore == nil
	return h.Role == spec.Etcd || h.Role == spec.ControlPlane && isStacked
}

func sortedSet[T cmp.Ordered](list []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(list)))
}
