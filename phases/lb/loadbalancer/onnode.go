package loadbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/hostsfile"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// OnNode is the load balancer that a control plane has itself.
type OnNode struct {
	Machine
	LB *config.LoadBalancer // nil where others balance
	// Endpoint is what clients use; HAProxy listens at its port.
	Endpoint config.HostPort
	// OtherPorts are served as well, while the endpoint changes its port.
	OtherPorts config.PortList
	Own        lbfiles.Server // this node's API server
	// API returns the one that knows the other control planes; nil means that
	// only this node is known.
	API func() kube.API
	// Force replaces files that were changed by hand; copies are kept.
	Force bool
	// KeepBackends leaves to the sync unit what it maintains in hactl's own files: the list, and the
	// form of an earlier hactl. A comparison would take either for a manual change.
	KeepBackends bool
	// Limit is how long API may take to grant the unit its right.
	Limit time.Duration

	// former are the peers that Keepalived has now. The cluster does not list a control plane
	// whose API server is down, and its Keepalived would take the virtual address as well if it
	// heard nothing from the others.
	former []netip.Addr

	// What the phases work from, once the first of them has asked for it.
	tasks   map[Program]*Task
	haproxy *Balancer
	unit    Unit
}

// NodePhase is phase load-balancer of init and join.
func NodePhase() workflow.Phase[OnNode] {
	return workflow.Phase[OnNode]{
		Name:  "load-balancer",
		Title: "balance between the control planes, at a virtual address",
		Flags: []string{
			"kubeconfig", "apiserver-advertise-address", "apiserver-bind-port", "control-plane-endpoint", "node-name",
			"virtual-ip", "virtual-ip-interface", "virtual-ip-unicast", "virtual-router-id",
		},
		Skip: func(b *OnNode) string {
			if b.LB == nil {
				return "the configuration has no loadBalancer"
			}
			return ""
		},
		Phases: []workflow.Phase[OnNode]{
			haproxy(), keepalived(), following(),
		},
	}
}

// following is the phase of the unit. The unit gets the kubeconfig that can only
// read the list, if there is one by now.
func following() workflow.Phase[OnNode] {
	p := withTasks(SyncPhase(), func(b *OnNode) *Unit { return &b.unit })
	observe := p.Observe
	p.Observe = func(ctx context.Context, b *OnNode) (workflow.State, error) {
		err := b.prepare(ctx)
		if err == nil {
			err = b.completeUnit(ctx)
		}
		if err != nil {
			return workflow.Missing, err
		}
		return observe(ctx, b)
	}
	return p
}

func (b *OnNode) completeUnit(ctx context.Context) (err error) {
	b.haproxy.in.Kubeconfig = config.FollowerConf
	if !nodefiles.Any(ctx, b.Host, config.FollowerConf) {
		b.haproxy.in.Kubeconfig = nodefiles.Conf("admin.conf")
	}
	if b.haproxy.in.Kubeconfig != config.FollowerConf && b.unit.Command == nil { // said once
		workflow.Warn(ctx, fmt.Sprintf("%s uses %s, which may do everything, because %s does not exist: make it with phase "+
			"load-balancer/kubeconfig or, without the CA's key, let the CA sign a client certificate for a user of the group %s", SyncUnit, b.haproxy.in.Kubeconfig, config.FollowerConf, config.BalancersGroup))
	}
	b.unit, err = b.haproxy.SyncUnit()
	b.unit.API, b.unit.Limit = b.API, b.Limit
	return err
}

// withTasks lifts a phase, and makes what it works from when it first observes:
// only then does the cluster know the other control planes.
func withTasks[T any](p workflow.Phase[T], view func(*OnNode) *T) workflow.Phase[OnNode] {
	p.Skip = nil // the list is followed wherever there is a load balancer
	q := workflow.Lift(p, view)
	observe := q.Observe
	q.Observe = func(ctx context.Context, b *OnNode) (workflow.State, error) {
		if err := b.prepare(ctx); err != nil {
			return workflow.Missing, err
		}
		return observe(ctx, b)
	}
	return q
}

// prepare makes the tasks, once.
func (b *OnNode) prepare(ctx context.Context) error {
	if b.tasks != nil {
		return nil
	}
	servers, err := b.servers(ctx)
	if err != nil {
		return err
	}
	return b.makeTasks(ctx, servers)
}

// makeTasks makes the tasks of the two programs.
func (b *OnNode) makeTasks(ctx context.Context, servers []lbfiles.Server) error {
	file, err := nodefiles.ReadIfExists(ctx, b.Host, Keepalived.File())
	if err != nil {
		return err
	}
	b.former = b.remainingPeers(ctx, lbfiles.Peers(file))
	tasks := map[Program]*Task{}
	for _, p := range []Program{HAProxy, Keepalived} {
		one, err := b.balancer(p, servers)
		if err != nil {
			return err
		}
		one.dialect = one.findDialect(ctx)
		t, err := one.Task(servers, b.Force)
		if err != nil {
			return err
		}
		have, _ := nodefiles.ReadIfExists(ctx, b.Host, p.File()) // the phase reports an error
		if b.KeepBackends && lbfiles.OfNode(have) && lbfiles.Outdated(have) {
			t.Config = have
		}
		tasks[p] = &t
		if p == HAProxy {
			b.haproxy = one
		}
	}
	b.tasks = tasks
	return nil
}

// haproxy and keepalived are the phases of the two programs.
func haproxy() workflow.Phase[OnNode] {
	return withTasks(wholePhase(HAProxy, "balance between the API servers"),
		func(b *OnNode) *Task { return b.tasks[HAProxy] })
}

func keepalived() workflow.Phase[OnNode] {
	return withTasks(wholePhase(Keepalived, "hold the virtual address while this node can serve it"),
		func(b *OnNode) *Task { return b.tasks[Keepalived] })
}

// servers are those that the cluster names, or else those in HAProxy's file,
// and this node's own.
func (b *OnNode) servers(ctx context.Context) ([]lbfiles.Server, error) {
	list, origin, err := Installed(ctx, b.Host, HAProxy)
	if err != nil {
		return nil, err
	}
	if b.API != nil && (!b.KeepBackends || origin != lbfiles.Own) {
		ctx, cancel := context.WithTimeout(ctx, AskLimit)
		defer cancel()
		api := b.API()
		known := slices.Concat(Names(ctx, api), list, []lbfiles.Server{b.Own})
		if b.Force { // the unit names servers by their addresses, which is no change by hand
			file, err := nodefiles.ReadIfExists(ctx, b.Host, HAProxy.File())
			if err != nil {
				return nil, err
			}
			known = append(known, lbfiles.Servers(file)...) // the last name counts
		}
		// A cluster that does not answer yet is asked again by the unit.
		if asked, err := Servers(ctx, api, known); err == nil {
			list = asked
		}
	}
	if !slices.ContainsFunc(list, func(s lbfiles.Server) bool { return s.Address == b.Own.Address }) {
		// A server of this name is what this node was before.
		list = slices.DeleteFunc(list, func(s lbfiles.Server) bool { return s.Name == b.Own.Name })
		list = append(list, b.Own)
	}
	return lbfiles.Sort(list)
}

// balancer is one program of the node's.
func (b *OnNode) balancer(p Program, servers []lbfiles.Server) (*Balancer, error) {
	own := b.Own.Address.Addr()
	addresses := []netip.Addr{own}
	for _, s := range servers {
		if a := s.Address.Addr(); a != own {
			addresses = append(addresses, a)
		}
	}
	others := slices.SortedFunc(slices.Values(slices.Concat(addresses[1:], b.former)), netip.Addr.Compare)
	hosts := []string{own.String()}
	for _, a := range slices.Compact(others) {
		if a != own {
			hosts = append(hosts, a.String())
		}
	}
	one := &Balancer{
		Machine: b.Machine, Program: p, Port: b.Endpoint.Port, Servers: servers, check: lbfiles.Check(b.LB.Check), ofNode: true,
		in: Input{
			Program: string(p), VirtualIP: b.LB.Address(), Interface: b.LB.Interface, Unicast: b.LB.Unicast,
			RouterID: cmp.Or(b.LB.RouterID, config.DefaultRouterID), OwnServer: b.Own.String(), OtherPorts: b.OtherPorts,
			Balancers: hosts, State: string(lbfiles.Backup), Priority: lbfiles.Ranks(addresses)[own],
		},
	}
	if p.Balances() {
		return one, nil
	}
	if err := one.completeKeepalived(); err != nil {
		return nil, err
	}
	one.Keep.OfNode, one.Keep.Penalty = true, lbfiles.Lowest
	return one, nil
}

// Rebalance gives the programs of a control plane the list. Keepalived comes
// first: the next run takes the list in HAProxy's file as a sign that both
// are done.
func Rebalance(ctx context.Context, m Machine, in Input, servers []lbfiles.Server) error {
	own, err := lbfiles.ParseServer(in.OwnServer)
	if err != nil {
		return usage("--own-server: " + err.Error())
	}
	lb := &config.LoadBalancer{Interface: in.Interface, RouterID: in.RouterID, Unicast: in.Unicast, Check: in.Check}
	if lb.VirtualIP, lb.Bits, err = config.ParseVirtualIP(in.VirtualIP); err != nil {
		return usage("--virtual-ip: " + err.Error())
	}
	b := &OnNode{Machine: m, LB: lb, Endpoint: config.HostPort{Port: in.BindPort}, OtherPorts: in.OtherPorts, Own: own}
	if err := b.makeTasks(ctx, servers); err != nil {
		return err
	}
	return workflow.Run(ctx, []workflow.Phase[OnNode]{keepalived(), haproxy()}, b, workflow.Options{Now: m.Now})
}

// Problems are those of the programs with what is known of the cluster now; nil
// where others balance.
func (b OnNode) Problems(ctx context.Context) error {
	if b.LB == nil {
		return nil
	}
	b.API = nil // the files are made later, from what the cluster says then
	if err := b.prepare(ctx); err != nil {
		return err
	}
	return errors.Join(preflight(ctx, b.tasks[HAProxy]), preflight(ctx, b.tasks[Keepalived]), b.endpointResolves(ctx),
		b.tasks[HAProxy].policyWarnings(ctx), b.tasks[Keepalived].policyWarnings(ctx))
}

// endpointResolves returns a fault unless the endpoint's name resolves to the
// virtual address.
func (b OnNode) endpointResolves(ctx context.Context) error {
	if _, err := netip.ParseAddr(b.Endpoint.Host); err == nil {
		return nil // the configuration is valid
	}
	list, err := b.Resolve(ctx, b.Endpoint.Host)
	if err == nil && slices.ContainsFunc(list, func(a netip.Addr) bool { return a.Unmap() == b.LB.VirtualIP }) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("it leads to %s", strings.Trim(fmt.Sprint(list), "[]"))
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("the control-plane endpoint %s does not lead to the virtual address %s", b.Endpoint.Host, b.LB.VirtualIP),
		err,
		fmt.Sprintf("add to the DNS, or to %s of every node: %s %s", strings.Join(hostsfile.Lasting(ctx, b.Host), " and "), b.LB.VirtualIP, b.Endpoint.Host),
		fmt.Sprintf("or write controlPlaneEndpoint: %s", netip.AddrPortFrom(b.LB.VirtualIP, b.Endpoint.Port)))
}
