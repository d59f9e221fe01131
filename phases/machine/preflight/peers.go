package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Peer is another control-plane node of the cluster.
type Peer struct {
	Name    string
	Address netip.Addr
	// APIPort is the port of its API server.
	APIPort int
	// Etcd says that it runs an etcd member.
	Etcd bool
}

// peerPath says that a peer's port cannot be reached from here.
type peerPath struct {
	port int
	err  error
}

// peers asks who the peers are, and tries every way to them at the same time.
// The way back is tried by etcd itself, before this node's member gets a vote:
// an API server connects to pods and kubelets only.
func (t *Task) peers(ctx context.Context) error {
	list, err := t.Peers(ctx)
	if err != nil {
		return unanswered("the cluster did not say which other control planes it has", err)
	}
	errs := make([]error, len(list))
	var running sync.WaitGroup
	for i, p := range list {
		running.Go(func() { errs[i] = t.reachable(ctx, p) })
	}
	running.Wait()
	return errors.Join(append(errs, t.sameNetwork(list))...)
}

// reachable dials all ports of a peer at the same time. A machine that refuses
// all of them can be reached, and runs no control plane: it was reset, or is
// down. If etcd counts on it, the next phase says so.
func (t *Task) reachable(ctx context.Context, p Peer) error {
	ports := []int{p.APIPort}
	if p.Etcd && !t.ExternalEtcd {
		ports = append(ports, etcdClientPort, etcdPeerPort)
	}
	errs := make([]error, len(ports))
	var running sync.WaitGroup
	for i, port := range ports {
		running.Go(func() { errs[i] = t.dial(ctx, p.Address, port) })
	}
	running.Wait()
	var closed []peerPath
	for i, port := range ports {
		if errs[i] != nil {
			closed = append(closed, peerPath{port, errs[i]})
		}
	}
	switch {
	case len(closed) == 0:
		return nil
	case len(closed) == len(ports) && refused(closed):
		return faults.Warningf("control plane %s (%s) runs nothing: it refuses connections to port %s; if it was reset and does not come back, on a healthy control-plane node: hactl node remove %s",
			p.Name, p.Address, numbers(closed), p.Name)
	}
	return t.unreachable(p, closed)
}

// refused says whether the machine itself closed all of the paths.
func refused(closed []peerPath) bool {
	return !slices.ContainsFunc(closed, func(c peerPath) bool { return !strings.Contains(c.err.Error(), "refused") })
}

// numbers are the ports of the paths.
func numbers(closed []peerPath) string {
	var list []string
	for _, c := range closed {
		list = append(list, strconv.Itoa(c.port))
	}
	return strings.Join(list, ", ")
}

// unreachable returns a fault that tells a peer that is down from a closed port.
func (t *Task) unreachable(p Peer, closed []peerPath) error {
	gone := faults.RemoveLost("if that machine is gone for good, on a healthy control-plane node", p.Name)
	what := fmt.Sprintf("control plane %s (%s) cannot be reached at port %s", p.Name, p.Address, numbers(closed))
	if refused(closed) {
		return faults.CodePreflight.Fault(what,
			closed[0].err).With(faults.RunOn(p.Name, "see what runs on "+p.Name, "crictl ps -a"), gone)
	}
	fixes := []string{
		fmt.Sprintf("open the ports between the control planes; try it here: nc -zv %s %d", p.Address, closed[0].port),
	}
	if other := t.addressTowards(p.Address); other != "" && other != t.AdvertiseAddress.String() {
		fixes = append([]string{"this machine reaches that network by another address: --apiserver-advertise-address " + other}, fixes...)
	}
	return faults.CodePreflight.Fault(what, closed[0].err, fixes...).With(gone)
}

func (t *Task) dial(ctx context.Context, a netip.Addr, port int) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	return t.Dial(ctx, t.AdvertiseAddress, net.JoinHostPort(a.String(), strconv.Itoa(port)))
}

// sameNetwork warns when this machine has an address in the network of the
// peers, and would use another one.
func (t *Task) sameNetwork(list []Peer) error {
	for _, p := range list {
		if other := t.addressTowards(p.Address); other != "" && other != t.AdvertiseAddress.String() {
			return faults.Warningf("the control planes communicate in the network of %s, where this machine is %s, but it would advertise %s; if this is not intended: --apiserver-advertise-address %s",
				p.Address, other, t.AdvertiseAddress, other)
		}
	}
	return nil
}

// addressTowards is this machine's own address in the network of a, "" if it
// has none there. The advertised one comes first.
func (t *Task) addressTowards(a netip.Addr) string {
	have, err := t.Interfaces()
	if err != nil {
		return ""
	}
	found := ""
	for _, p := range have {
		if !p.Contains(a) || p.Bits() == 0 {
			continue
		}
		if p.Addr() == t.AdvertiseAddress {
			return p.Addr().String()
		}
		found = cmp.Or(found, p.Addr().String())
	}
	return found
}

// Peers returns the cluster's control planes except this node, from the pods of
// their API servers. The pods of a node that was removed stay for a
// minute.
func Peers(ctx context.Context, api kube.API, own string, stacked bool) ([]Peer, error) {
	pods, err := roster.Pods(ctx, api, roster.APIServer)
	if err != nil {
		return nil, err
	}
	var list []Peer
	for _, p := range pods {
		at, err := netip.ParseAddrPort(p.Annotations[roster.APIServerAddress])
		if err != nil || p.Spec.NodeName == own {
			continue
		}
		list = append(list, Peer{Name: p.Spec.NodeName, Address: at.Addr().Unmap(), APIPort: int(at.Port()), Etcd: stacked})
	}
	slices.SortFunc(list, func(a, b Peer) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}
