// Package lbcheck judges an address that clients of the API use: who answers
// there, which servers are behind it, and what is wrong. It changes nothing.
package lbcheck

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Inspection is what a check works from.
type Inspection struct {
	// Address is the one that clients use; its port is set.
	Address config.HostPort
	// CAs are the cluster's; without them identities are not verified.
	CAs []*x509.Certificate
	// CAHashes take the place of CAs: the CA that the address serves must have
	// one of them ("sha256:…").
	CAHashes []string
	// Servers are the API servers that are to be found behind Address, as
	// far as they are known.
	Servers []lbfiles.Server
	// Balancers are the hosts that take Address over from each other, as
	// far as they are known.
	Balancers []netip.AddrPort
	// Virtual says that this host holds Address for others, too, or may: it
	// is in its Keepalived's file.
	Virtual bool
	// Failover is how long to measure, zero for not at all.
	Failover time.Duration
	// Files are those of this host, which may be a balancer; nil leaves them out.
	Files host.Files

	// Dial makes connections, Resolve finds the addresses of a name.
	Dial    apiprobe.Dial
	Resolve func(ctx context.Context, name string) ([]netip.Addr, error)
	// Now is the clock for certificates.
	Now func() time.Time
	// Report gets a line for each thing that takes long; only Failover needs it.
	Report func(text string)

	isAfterInit bool // see After

	report *Report
	seen   []seen
	slow   bool // a connection came to no end in time
}

// seen is one certificate that was shown, and how often.
type seen struct {
	leaf  *x509.Certificate
	count int
}

// Inspect asks the address as clients do, several times, and changes nothing.
// The error is the cause of ctx's end, or a *faults.Fault if CAHashes are given
// and the cluster does not show its CA.
func Inspect(ctx context.Context, i Inspection) (*Report, error) {
	i.reset()
	right := true
	if len(i.CAHashes) > 0 {
		var err error
		if right, err = i.pin(ctx); err != nil {
			return nil, err
		}
	}
	if right && i.resolve(ctx) && i.first(ctx) {
		i.others(ctx)
		i.backends(ctx)
		i.balancers(ctx)
		i.failover(ctx)
	}
	if i.Files != nil {
		i.ownFile(ctx)
	}
	i.idleTimeouts(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	i.report.close()
	return i.report, nil
}

// reset forgets what an earlier look found.
func (i *Inspection) reset() {
	i.report, i.seen, i.slow = &Report{Address: i.Address.String()}, nil, false
}

// resolve finds the addresses of the name. It is false if there is none.
func (i *Inspection) resolve(ctx context.Context) bool {
	if a, err := netip.ParseAddr(i.Address.Host); err == nil {
		i.report.Addresses = []string{a.String()}
		return true
	}
	limited, cancel := context.WithTimeout(ctx, apiprobe.AnswerLimit)
	defer cancel()
	list, err := i.Resolve(limited, i.Address.Host)
	for _, a := range list {
		i.report.Addresses = append(i.report.Addresses, a.Unmap().String())
	}
	slices.Sort(i.report.Addresses)
	i.report.Addresses = slices.Compact(i.report.Addresses)
	if err == nil && len(list) == 0 {
		err = errors.New("the name has no address")
	}
	if err == nil {
		return true
	}
	i.report.add(Unreachable.finding("the name "+i.Address.Host+" does not resolve", err,
		"add it to DNS, and see it with: getent hosts "+i.Address.Host))
	return false
}

// rounds is how many connections are made: each of several servers is met,
// even if the balancer chooses at random.
func (i *Inspection) rounds() int { return 12 * max(1, len(i.Servers)) }

// first makes one connection to each address of the name. It is false if
// none of them leads to an API server.
func (i *Inspection) first(ctx context.Context) bool {
	reached := false
	for _, m := range i.connectAll(ctx, i.addresses()) {
		reached = i.note(ctx, m) || reached
	}
	return reached
}

// note judges a connection unless ctx has ended. It says whether a certificate was
// shown.
func (i *Inspection) note(ctx context.Context, m connection) bool {
	if ctx.Err() != nil {
		return false
	}
	i.judge(m)
	i.slow = i.slow || m.err != nil && apiprobe.Late(m.err)
	return m.contact != nil
}

// judge files what is wrong with one connection.
func (i *Inspection) judge(m connection) {
	if m.err != nil {
		i.report.add(i.failed(m.address, m.err))
	}
	if m.contact == nil {
		return
	}
	i.identity(m.contact)
	if m.err == nil && !m.contact.Ready() {
		i.report.add(i.unready(m.contact))
	}
}

// others makes more connections, until every server that is known was met. Once a
// connection was too slow, the rest are made at the same time, so that one limit
// bounds them all.
func (i *Inspection) others(ctx context.Context) {
	addresses := i.addresses()
	for n := range i.rounds() {
		if len(i.Servers) > 0 && len(i.missing()) == 0 && n >= len(i.Servers) || ctx.Err() != nil {
			return
		}
		if i.slow {
			rest := make([]string, 0, i.rounds()-n)
			for r := n; r < i.rounds(); r++ {
				rest = append(rest, addresses[r%len(addresses)])
			}
			limited, cancel := context.WithTimeout(ctx, probeLimit)
			defer cancel()
			for _, m := range i.connectAll(limited, rest) {
				i.note(ctx, m)
			}
			return
		}
		i.note(ctx, i.connect(ctx, addresses[n%len(addresses)]))
	}
}

// failed says what an error of one connection means.
func (i *Inspection) failed(address string, err error) Finding {
	var at *apiprobe.Error
	errors.As(err, &at)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused.finding("nothing listens at "+address+" yet", err,
			i.unlessAfterInit("before hactl init this is as it should be, where the address is that of the first control plane"),
			"on a load balancer host: systemctl status haproxy nginx; or set one up: hactl lb install haproxy")
	case at.Stage == apiprobe.Dialling && apiprobe.Late(err):
		return Timeout.finding("no response at "+address, err,
			"see that a host has the address, on the balancers: ip address",
			fmt.Sprintf("open port %d between this host and the balancer: a firewall that drops packets looks like this", i.Address.Port))
	case apiprobe.Late(err):
		return Timeout.finding("a balancer listens at "+address+", but what is behind it does not answer", err,
			"on the balancer: see that it reaches each control plane: curl -k https://CONTROL-PLANE:6443/readyz",
			"a firewall before the control planes that drops packets looks like this")
	case at.Stage == apiprobe.Handshaking && apiprobe.Closed(err):
		return NothingBehind.finding("a balancer listens at "+address+", but has no API server to pass connections on to", err,
			i.unlessAfterInit("before hactl init this is as it should be"),
			"after it, on the balancer: see that its list of control planes is right, and that it reaches them: curl -k https://CONTROL-PLANE:6443/readyz")
	case at.Stage != apiprobe.Dialling:
		return noAPIServer(address, err)
	}
	name, _, _ := net.SplitHostPort(address)
	return Unreachable.finding(address+" cannot be reached", err, "see the route to it: ip route get "+name)
}

// noAPIServer is for a server that does not answer as an API server does.
func noAPIServer(address string, why error) Finding {
	return NoAPIServer.finding("what answers at "+address+" is not an API server", why,
		"see who listens there: ss -ltnp", "a balancer must pass TCP on as it is: no HTTP mode, no TLS of its own")
}

func (i *Inspection) unready(c *apiprobe.Contact) Finding {
	return NotReady.finding(fmt.Sprintf("%s gets connections and is not ready: /readyz answers %d", i.nameOf(c.Leaf), c.Status), nil,
		"a balancer should check /readyz, not an open port only: hactl lb render haproxy",
		"see what is wrong with it: hactl status")
}
