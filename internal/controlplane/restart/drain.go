package restart

import (
	"bytes"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// An API server that is told to end refuses requests that arrive before its clients
// know: new connections that are still being set up, and those on connections that are
// open (k8s.io/apiserver v0.37, WithWaitGroup). Its clients could only repeat them. So
// the packet filter makes them use another server first:
//
//  1. New connections are refused, so that load balancers choose another server.
//  2. When those that have begun have sent their request, further requests are held back. The
//     server answers what it has, ends, and closes HTTP/2 connections with a GOAWAY. The clients
//     then send what the server did not read to another one. Acknowledgements pass: without
//     them, TCP would hold back the GOAWAY behind the events of watches.
//
// hactl's load balancers leave the connections open meanwhile, but take data that is held back for
// wait.Connect as the sign of a dead host. Others may close them when their check fails. So the
// process gets its signal directly; through the runtime, that takes up to 400 ms.
const (
	// settle is how long the last connections take to show up.
	settle = 100 * time.Millisecond
	// closes is how long an API server may take to close its port.
	closes = 2 * time.Second
	// beforeEnd is how long before the end of --shutdown-delay-duration the rules are set up.
	beforeEnd = time.Second
	// told is how long an API server that has closed its port takes to tell its
	// clients.
	told = 400 * time.Millisecond
)

// Leave stops the API server of a node that leaves its cluster, after its clients have moved to
// other servers. If they cannot be moved, it warns and stops the server anyway.
func Leave(ctx context.Context, n staticpods.Node) error {
	return n.Leave(ctx, func() {
		r := Restarter{Node: n}
		if err := r.drain(ctx); err != nil && ctx.Err() == nil {
			warnUndrained(ctx, textfile.Foreign(err.Error()), "check that iptables and kill work")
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
	// A second signal would end it at once, with the requests that it still answers.
	terminate := sync.OnceValue(func() error { return r.terminate(ctx, servers) })
	if delay := r.shutdownDelay(ctx, servers[0]); delay > beforeEnd { // it serves as usual until then
		if err := terminate(); err != nil {
			return err
		}
		if err := pass(ctx, delay-beforeEnd); err != nil {
			return err
		}
	}
	f, err := r.open(ctx, u.Hostname(), drainLasts)
	defer f.close(ctx)
	if err == nil {
		err = f.refuse(ctx, u.Port())
	}
	if err != nil {
		warnUndrained(ctx, textfile.Foreign(err.Error()), "check that "+f.tool+" is installed and works")
		return nil
	}
	if err := r.awaitArrivals(ctx, u.Port()); err != nil {
		return err
	}
	// The last packet of whatever a client sends has the flag PSH (RFC 9293, 3.9.1.2).
	if err := f.add(ctx, "--dport", u.Port(), "--tcp-flags", "PSH", "PSH", "-j", "DROP"); err != nil {
		return err
	}
	if err := terminate(); err != nil {
		return err
	}
	_ = wait.For(ctx, closes, wait.Condition{What: "the API server closes its port", Check: func(ctx context.Context) (bool, string, error) {
		return len(find(ctx)) == 0, "", nil
	}})
	if err := pass(ctx, told); err != nil {
		return err
	}
	_ = f.run(ctx, "-D", chain, "2") // so that the server learns that its clients have left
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

func (r *Restarter) terminate(ctx context.Context, servers []listeners.Listener) error {
	for _, s := range servers {
		_, err := r.Host.Exec(ctx, "kill", "-TERM", s.PID)
		if _, gone := r.Host.Stat(ctx, "/proc/"+s.PID); err != nil && gone == nil {
			return err
		}
	}
	return nil
}

// shutdownDelay returns how long a running API server goes on after its signal, up to wait.Outage.
func (r *Restarter) shutdownDelay(ctx context.Context, s listeners.Listener) (delay time.Duration) {
	args, _ := r.Host.ReadFile(ctx, "/proc/"+s.PID+"/cmdline") // it may have ended
	for arg := range strings.SplitSeq(string(args), "\x00") {
		if value, found := strings.CutPrefix(arg, "--shutdown-delay-duration="); found {
			delay, _ = time.ParseDuration(value)
		}
	}
	return min(delay, wait.Outage)
}

// warnIfListening warns unless the port is known to be closed, which leaves nothing to drain.
func (r *Restarter) warnIfListening(ctx context.Context, port string) {
	sockets, err := r.Host.Probe(ctx, "ss", "-Hltn", "sport = :"+port)
	switch {
	case err != nil:
		warnUndrained(ctx, textfile.Foreign(err.Error()), "install ss (package iproute2 or iproute)")
	case len(bytes.TrimSpace(sockets)) > 0:
		warnUndrained(ctx, "ss does not show "+apiServer+" as the owner of port "+port,
			"run hactl as root, with the capability CAP_SYS_PTRACE")
	}
}

func warnUndrained(ctx context.Context, why, fix string) {
	workflow.Warn(ctx, "the API server stops without being drained, so requests may fail: "+why+"; "+fix)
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

// pass waits for d.
func pass(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
