package trynetwork

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/port/network"
)

const (
	mostSockets = 256
	// copies of each datagram are spread over a twentieth of the patience.
	copies = 4
	// answerLimit is how long a neighbor gets to show that it has an address.
	answerLimit = 500 * time.Millisecond
)

func send(ctx context.Context, t *Task) error {
	if _, err := t.next(ctx); err != nil {
		return faults.CodeFailed.Fault("the trial has ended before this host's turn", err)
	}
	var group errgroup.Group
	group.SetLimit(mostSockets)
	try := func(peer Peer, what firewall.Opening, do func(context.Context) error) {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, t.order.Patience)
			defer cancel()
			if err := do(ctx); err != nil {
				t.record(&t.Report.Failed, Traffic{Peer: peer.Address, What: what, Error: err.Error()})
			}
			return nil
		})
	}
	group.Go(func() error {
		t.Report.Firewall = firewall.Active(ctx, t.Host)
		for _, f := range firewall.Filters(ctx, t.Host) {
			t.Report.Filters = append(t.Report.Filters, f.What)
		}
		return nil
	})
	if t.order.Free.IsValid() {
		group.Go(func() error {
			t.Report.Taken = holderOf(ctx, t.order.Free)
			return nil
		})
	}
	for _, peer := range t.order.Peers {
		for _, port := range peer.TCP {
			try(peer, firewall.TCP(int(port)), func(ctx context.Context) error { return connect(ctx, peer, port) })
		}
		for _, what := range peer.Send {
			try(peer, what, func(ctx context.Context) error { return t.sendDatagrams(ctx, peer.Address, what) })
		}
		try(peer, FullSize, func(ctx context.Context) error { return fullSize(ctx, peer.Address) })
	}
	_ = group.Wait()
	return context.Cause(ctx)
}

func connect(ctx context.Context, peer Peer, port uint16) error {
	conn, err := network.Namespace{}.Dial(ctx, "tcp", netip.AddrPortFrom(peer.Address, port).String())
	var errno syscall.Errno
	switch {
	case err == nil:
		return conn.Close()
	case peer.Running && errors.Is(err, syscall.ECONNREFUSED):
		return nil
	case errors.As(err, &errno):
		return errno
	}
	return network.ErrNoAnswer
}

func (t *Task) sendDatagrams(ctx context.Context, to netip.Addr, what firewall.Opening) (err error) {
	var conn net.Conn
	own := t.order.Address
	if what == firewall.VRRP {
		target := &net.IPAddr{IP: to.AsSlice()}
		if !t.order.Unicast {
			route, err := network.Namespace{}.Route(own)
			if err != nil {
				return err
			}
			target = &net.IPAddr{IP: vrrpGroup(own).AsSlice(), Zone: route.Interface.Name}
		}
		conn, err = net.DialIP(rawNetwork(own, what), &net.IPAddr{IP: own.AsSlice()}, target) // the source selects the interface
	} else {
		port, _ := what.Port()
		conn, err = net.DialUDP("udp", &net.UDPAddr{IP: own.AsSlice()}, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, port)))
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	for range copies {
		// The peer's kernel refuses a port that nothing has yet; only the peer knows what has arrived.
		_, _ = conn.Write(t.order.datagram(own))
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(t.order.Patience / 20 / copies):
		}
	}
	return nil
}

// fullSize returns an error if small packets reach a peer, and those as large as the MTU never do.
// Where no ping passes, nothing is known.
func fullSize(ctx context.Context, to netip.Addr) error {
	var own network.Namespace
	route, err := own.Route(to)
	if err != nil {
		return err
	}
	ping := func(size int) bool {
		ctx, cancel := context.WithTimeout(ctx, 2*answerLimit)
		defer cancel()
		ok := own.Ping(ctx, to, size) == nil
		if !ok { // also after an error that came at once, such as one that has lowered the path's MTU
			<-ctx.Done()
		}
		return ok
	}
	for lost := false; ; lost = true {
		small := ping(0)
		switch {
		case !small && !lost, small && ping(route.Interface.MTU):
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("small packets pass, but not those of %d bytes, the MTU of %s", route.Interface.MTU, route.Interface.Name)
		}
	}
}

// holderOf describes the machine that has an address, "" if none answers.
func holderOf(ctx context.Context, address netip.Addr) string {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	var own network.Namespace
	route, err := own.Route(address)
	switch {
	case err != nil:
		return ""
	case route.Source == address:
		return "this host has it on " + route.Interface.Name
	}
	mac, err := own.Neighbor(ctx, route.Interface, address)
	if err == nil {
		return "the machine with the hardware address " + mac.String() + " has it"
	}
	if errors.Is(err, errors.ErrUnsupported) && own.Ping(ctx, address, 0) == nil {
		return "a machine answers pings there"
	}
	return ""
}
