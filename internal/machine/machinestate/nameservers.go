package machinestate

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/hactl/hactl/internal/port/host"
)

// Dial opens a connection from the machine.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

const (
	// MostNameServers is how many of a resolv.conf count (resolv.conf(5)).
	MostNameServers = 3
	// Patiently is the number of queries, of a second each, that must all fail before a server counts as silent.
	Patiently = 4
)

// nameServers returns those that the machine asks, behind the stub of systemd-resolved if it has one.
func nameServers(ctx context.Context, h host.Machine) (list []netip.Addr) {
	for _, file := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		list = nil
		for _, words := range rows(reader{h}.text(ctx, file)) {
			if server, err := netip.ParseAddr(after(words, "nameserver")); err == nil && words[0] == "nameserver" {
				list = append(list, server)
			}
		}
		if len(list) != 1 || list[0].String() != "127.0.0.53" {
			break
		}
	}
	return list[:min(len(list), MostNameServers)]
}

// LostNameServers returns the machine's name servers from when the check passed, and its present ones, if the
// former have answered then and the latter do not. It asks only the present ones, and only if they are others.
func LostNameServers(ctx context.Context, h host.Machine, dial Dial) (former, present []netip.Addr) {
	last, present := readRecord(ctx, h, File), nameServers(ctx, h)
	if !last.Answered || slices.Equal(last.NameServers, present) || AnyAnswers(ctx, dial, present, Patiently) || ctx.Err() != nil {
		return nil, nil
	}
	return last.NameServers, present
}

var errAnswered = errors.New("a name server has answered")

// AnyAnswers reports whether one of some name servers replies to one of some queries. Even a refusal is a reply.
func AnyAnswers(ctx context.Context, dial Dial, servers []netip.Addr, queries int) bool {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var asking sync.WaitGroup
	for _, server := range servers {
		asking.Go(func() {
			for range queries {
				if ctx.Err() == nil && answers(ctx, dial, server) {
					end(errAnswered)
				}
			}
		})
	}
	asking.Wait()
	return errors.Is(context.Cause(ctx), errAnswered)
}

// answers sends the query of CoreDNS's own health check, for the name servers of the root (RFC 1035, section 4.1).
func answers(ctx context.Context, dial Dial, server netip.Addr) bool {
	const port = 53
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := dial(ctx, "udp", netip.AddrPortFrom(server, port).String())
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	query := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: uint16(rand.Uint32()), RecursionDesired: true},
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName("."), Type: dnsmessage.TypeNS, Class: dnsmessage.ClassINET}},
	}
	packed, _ := query.Pack() // only its ID varies
	if _, err := conn.Write(packed); err != nil {
		return false
	}
	reply := make([]byte, 512)
	n, err := conn.Read(reply)
	if err != nil {
		return false
	}
	header, err := new(dnsmessage.Parser).Start(reply[:n])
	return err == nil && header.ID == query.ID
}
