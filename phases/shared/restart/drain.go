package restart

import (
	"bytes"
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/listeners"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// An API server that is told to end refuses requests that arrive before its clients
// know: new connections that are still being set up, and those on connections that are
// open (k8s.io/apiserver v0.37, WithWaitGroup). Its clients could only repeat them. So
// the packet filter makes them use another server first:
//
//  1. New connections are refused, so that load balancers choose another server.
//  2. After a moment, requests on open connections are held back. The server answers what
//     it has, ends, and closes HTTP/2 connections with a GOAWAY. The clients then send
//     what the server did not read to another one. Acknowledgements pass: without them,
//     TCP would hold back the GOAWAY behind the events of watches.
//
// All that has to be quick: a load balancer of hactl notices after 500 ms at the earliest
// that new connections are refused, and then closes all. So the process gets its signal
// directly. Through the runtime, that takes up to 400 ms.
const (
	// settle is how long a connection that has begun may take until its request is
	// answered.
	settle = 100 * time.Millisecond
	// closes is how long an API server may take to close its port.
	closes = 2 * time.Second
	// told is how long an API server that has closed its port takes to tell its
	// clients.
	told = 100 * time.Millisecond
)

// Leave stops the API server of a node that leaves its cluster, after its clients have moved to
// other servers. If they cannot be moved, it warns and stops the server anyway.
func Leave(ctx context.Context, n staticpods.Node) error {
	return n.LeaveAfter(ctx, func() {
		r := Restarter{Node: n}
		if err := r.drain(ctx); err != nil && ctx.Err() == nil {
			warnUndrained(ctx, phases.Foreign(err.Error()), "check that iptables and kill work")
		}
	})
}

// drain makes the clients of the API server leave it, and ends it. Without a packet
// filter, clients may have to repeat a request.
func (r *Restarter) drain(ctx context.Context) error {
	u, err := url.Parse(staticpods.ServerURL(ctx, r.Host))
	if err != nil {
		return err
	}
	port, err := strconv.Atoi(u.Port())
	if err != nil {
		warnUndrained(ctx, "its address is unknown", "set --advertise-address and --secure-port in "+staticpod.Path(config.ManifestsDir, apiServer))
		return nil
	}
	find := func(ctx context.Context) []listeners.Listener {
		return slices.DeleteFunc(listeners.Find(ctx, r.Host, port), func(l listeners.Listener) bool { return l.Name != apiServer })
	}
	servers := find(ctx)
	if len(servers) == 0 {
		r.warnIfListening(ctx, u.Port())
		return nil
	}
	f, err := r.open(ctx, u.Hostname(), drainLasts)
	defer f.close(ctx)
	if err == nil {
		err = f.refuse(ctx, u.Port())
	}
	if err != nil {
		warnUndrained(ctx, phases.Foreign(err.Error()), "check that "+f.tool+" is installed and works")
		return nil
	}
	if err := pass(ctx, settle); err != nil {
		return err
	}
	// The last packet of whatever a client sends has the flag PSH (RFC 9293, 3.9.1.2).
	if err := f.add(ctx, "--dport", u.Port(), "--tcp-flags", "PSH", "PSH", "-j", "DROP"); err != nil {
		return err
	}
	for _, s := range servers {
		_, err := r.Host.Exec(ctx, "kill", "-TERM", s.PID)
		if _, gone := r.Host.Stat(ctx, "/proc/"+s.PID); err != nil && gone == nil {
			return err
		}
	}
	_ = wait.For(ctx, closes, wait.Condition{What: "the API server closes its port", Check: func(ctx context.Context) (bool, string, error) {
		return len(find(ctx)) == 0, "", nil
	}})
	if err := pass(ctx, told); err != nil {
		return err
	}
	_ = f.run(ctx, "-D", chain, "2") // so that the server learns that its clients have left
	// A second signal would end it at once, with the requests that it still answers.
	_ = wait.For(ctx, grace, wait.Condition{What: "the API server ends", Check: func(ctx context.Context) (bool, string, error) {
		for _, s := range servers {
			if _, err := r.Host.Stat(ctx, "/proc/"+s.PID); err == nil {
				return false, "", nil
			}
		}
		return true, "", nil
	}})
	return ctx.Err()
}

// warnIfListening warns unless the port is known to be closed, which leaves nothing to drain.
func (r *Restarter) warnIfListening(ctx context.Context, port string) {
	sockets, err := r.Host.Probe(ctx, "ss", "-Hltn", "sport = :"+port)
	switch {
	case err != nil:
		warnUndrained(ctx, phases.Foreign(err.Error()), "install ss (package iproute2 or iproute)")
	case len(bytes.TrimSpace(sockets)) > 0:
		warnUndrained(ctx, "ss does not show "+apiServer+" as the owner of port "+port,
			"run hactl as root, with the capability CAP_SYS_PTRACE")
	}
}

func warnUndrained(ctx context.Context, why, fix string) {
	phases.Warn(ctx, "the API server stops without being drained, so requests may fail: "+why+"; "+fix)
}

// hide makes the API server refuse connections until the returned function is called.
// Without etcd, it would accept requests that it cannot answer: clients would hang, and
// so would the kubelet, which tells the API of each pod before it starts the pod.
func (r *Restarter) hide(ctx context.Context) (show func()) {
	u, err := url.Parse(staticpods.ServerURL(ctx, r.Host))
	if err != nil {
		return func() {}
	}
	f, err := r.open(ctx, u.Hostname(), etcdLasts)
	if err == nil {
		_ = f.refuse(ctx, u.Port()) // drain has reported why it cannot
	}
	return func() { f.close(ctx) }
}

// pass waits for d. Each further moment would bring the load balancers closer to
// closing the connections.
func pass(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
