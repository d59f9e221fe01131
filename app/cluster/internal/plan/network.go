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
	"github.com/hactl/hactl/config/kubeadm"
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

// FirewallCommand returns the arguments that open a host's ports, and their standard input.
func FirewallCommand(s *spec.Spec, h spec.Host) (args []string, input []byte, err error) {
	args = slices.Concat([]string{"node", "prepare", "phase", "firewall"}, s.FirewallFlags(), []string{"--role", string(h.Role), "--config", "-"})
	if s.PodNetwork != "" {
		args = append(args, "--pod-network", s.PodNetwork)
	}
	input, err = kubeadm.EncodeInit(s.Init(h))
	return args, input, err
}

func (b *builder) openFirewalls(hosts []spec.Host) {
	b.add(step.Stage{Name: "open firewall", Summary: "open ports of the firewall", Pace: step.Parallel}, tasks(hosts, "its firewall lacks ports of its role", func(h spec.Host) []step.Step {
		args, input, err := FirewallCommand(b.Spec, h)
		return []step.Step{hactl(h, args...).does(step.WritesFiles).Reading(b.encoded(input, err))}
	})...)
}

// tryNetwork comes before all other stages: it opens the firewalls, if the file asks for that, and has
// the new hosts try the others.
func (b *builder) tryNetwork(isNew func(spec.Host) bool) {
	all := b.Present(allRoles...)
	b.openFirewalls(where(all, func(h spec.Host) bool { return b.Facts(h).FirewallClosed }))
	if b.Intent == view.Rebuild { // a failed trial would end the run
		all = where(all, func(h spec.Host) bool { return !h.Role.Untrusted() })
	}
	fresh := where(all, isNew)
	if len(fresh) == 0 || b.options.SkipCheck {
		return
	}
	b.compareClocks(all, fresh)
	orders := b.orders(all, isNew)
	if len(orders) > 0 {
		trial := action(fresh[0], step.Try).does(step.Reads)
		trial.Orders = orders
		b.add(step.Stage{Name: "try network", Pace: step.Serial}, task(fresh[0], "hosts are new", trial))
	}
}

// compareClocks compares each new host with the first control plane. The time that an answer took
// counts in a clock's favor.
func (b *builder) compareClocks(all, fresh []spec.Host) {
	reference := b.Facts(b.lead)
	for _, h := range fresh {
		own := b.Facts(h)
		if reference == nil || len(all) < 2 {
			return
		}
		skew := ((own.ClockAhead - reference.ClockAhead).Abs() - own.ClockError - reference.ClockError).Round(time.Second)
		what := fmt.Sprintf("its clock differs from that of %s by %s", b.lead.Name, skew)
		if skew > tokenLeeway && h.Role == spec.ControlPlane || skew > 5*time.Minute && h.Role != spec.LoadBalancer {
			b.refusals.Add(h.Name, phases.CodePreflight.Fault(what, errors.New("one would take the other's new certificates or tokens for not valid yet"),
				"synchronize all hosts with the same time servers; see: timedatectl"))
		} else if skew > notableSkew {
			b.note("%s: %s; synchronize them", h.Name, what)
		}
	}
}

// balances reports whether a host runs hactl's load balancer.
func (b *builder) balances(h spec.Host) bool {
	return h.Role == spec.LoadBalancer || h.Role == spec.ControlPlane && b.Spec.Cluster.LoadBalancer != nil
}

// traffic returns what one host sends to another.
func (b *builder) traffic(from, to spec.Host) reach.Peer {
	c, p := &b.Spec.Cluster, reach.Peer{Address: to.Address}
	api := b.Spec.APIServer(to).Port
	member := func(h spec.Host) bool {
		return h.Role == spec.Etcd || h.Role == spec.ControlPlane && c.Etcd.External == nil && c.Datastore == nil
	}
	for port, needed := range map[uint16]bool{
		kubeletPort:    from.Role == spec.ControlPlane && to.Role.IsNode(),
		etcdClientPort: member(to) && (member(from) || from.Role == spec.ControlPlane),
		etcdPeerPort:   member(to) && member(from),
	} {
		if needed {
			p.TCP = append(p.TCP, port)
		}
	}
	if to.Role == spec.ControlPlane && from.Role != spec.Etcd {
		p.TCP = append(p.TCP, api)
	}
	if from.Role.IsNode() && b.balances(to) {
		p.TCP = append(p.TCP, cmp.Or(c.ControlPlaneEndpoint.Port, api))
	}
	for _, port := range b.Spec.Ports {
		number, protocol := port.Port()
		switch {
		case !from.Role.IsNode() || !to.Role.IsNode():
		case protocol == "tcp":
			p.TCP = append(p.TCP, number)
		default:
			p.Send = append(p.Send, port)
		}
	}
	p.TCP = slices.Compact(slices.Sorted(slices.Values(p.TCP)))
	if b.Spec.PodNetwork != "" && from.Role.IsNode() && to.Role.IsNode() && !slices.Contains(p.Send, firewall.Flannel) {
		p.Send = append(p.Send, firewall.Flannel)
	}
	if b.balances(from) && b.balances(to) && b.Spec.VirtualIP().IsValid() && b.Spec.VirtualIP().Is4() == from.Address.Is4() {
		p.Send = append(p.Send, firewall.VRRP)
	}
	return p
}

// orders pairs each new host with all hosts other than workers, and a worker with its neighbors, so
// that the work grows linearly with the workers.
func (b *builder) orders(all []spec.Host, isNew func(spec.Host) bool) map[string]*reach.Order {
	orders := map[string]*reach.Order{}
	orderOf := func(h spec.Host) *reach.Order {
		if orders[h.Name] == nil {
			lb := b.Spec.Cluster.LoadBalancer
			orders[h.Name] = &reach.Order{Address: h.Address, Unicast: b.Spec.Keepalived.Unicast || lb != nil && lb.Unicast}
		}
		return orders[h.Name]
	}
	pair := func(from, to spec.Host) {
		if from.Name == to.Name || !isNew(from) && !isNew(to) {
			return
		}
		p := b.traffic(from, to)
		if len(p.TCP)+len(p.Send) == 0 {
			return
		}
		f := b.Facts(to)
		p.Running = !f.Bare() || f.LoadBalancer.Running
		sender, receiver := orderOf(from), orderOf(to)
		if !p.Running {
			receiver.Listen = slices.Compact(slices.Sorted(slices.Values(append(receiver.Listen, p.TCP...))))
		}
		receiver.Hear = slices.Compact(slices.Sorted(slices.Values(append(receiver.Hear, p.Send...))))
		sender.Peers = append(sender.Peers, p)
	}
	workers, servers := b.Present(spec.Worker), where(all, func(h spec.Host) bool { return h.Role != spec.Worker })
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
	balancers := where(all, b.balances)
	running := slices.ContainsFunc(b.Answering(allRoles...), func(h spec.Host) bool { return b.Facts(h).LoadBalancer.Installed })
	if free := b.Spec.VirtualIP(); free.IsValid() && b.State.Cluster == nil && len(balancers) > 0 && !running {
		orderOf(balancers[0]).Free = free
	}
	return orders
}
