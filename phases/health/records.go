package health

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/config/textfile"
)

// Record is one of several addresses of the endpoint's name, with the result of a query there.
type Record struct {
	Address string `json:"address"`
	State   Reach  `json:"state"`
}

// reachFunc queries a server at an address, or by its name if that is the zero value.
type reachFunc func(ctx context.Context, s *APIServer, via netip.Addr, ca []byte)

// ReachEndpoint queries the endpoint at a URL from a machine that is none of its servers. Of the task, it uses
// only Ask, Resolve, Now and Timeout.
func (t *Task) ReachEndpoint(ctx context.Context, url string, ca []byte) APIServer {
	s := APIServer{URL: url}
	t.reachEach(ctx, &s, ca, t.reach)
	return s
}

// reachEach queries all addresses of the endpoint's name at once, and keeps the best result. Clients try one
// after the other, and wait longer for a dead one than a report may take.
func (t *Task) reachEach(ctx context.Context, s *APIServer, ca []byte, reach reachFunc) {
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	addresses := t.resolve(ctx, s.host())
	if len(addresses) < 2 {
		reach(ctx, s, netip.Addr{}, ca)
		return
	}
	results := slices.Repeat([]APIServer{*s}, len(addresses))
	var group sync.WaitGroup
	for i, address := range addresses {
		group.Go(func() { reach(ctx, &results[i], address, ca) })
	}
	group.Wait()
	bestFirst := []Reach{OK, NotReady, OtherName, OutOfDate, OtherCA, Closed, Timeout, Refused, Unreachable}
	*s = slices.MinFunc(results, func(a, b APIServer) int { return slices.Index(bestFirst, a.State) - slices.Index(bestFirst, b.State) })
	for i, address := range addresses {
		s.Records = append(s.Records, Record{Address: address.String(), State: results[i].State})
	}
}

// resolve returns the sorted addresses of a name, and none for an address.
func (t *Task) resolve(ctx context.Context, host string) (list []netip.Addr) {
	if _, err := netip.ParseAddr(host); err == nil || t.Resolve == nil {
		return nil
	}
	found, _ := t.Resolve(ctx, host) // the query by name shows the error
	for _, address := range found {
		list = append(list, address.Unmap())
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

func (s APIServer) host() string {
	u, err := url.Parse(s.URL)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// FailsAt reports whether the endpoint works, but not at this one of its addresses, which may have a port.
func (s APIServer) FailsAt(address string) bool {
	return slices.ContainsFunc(s.failingRecords(), func(r Record) bool { return r.is(address) })
}

// failingRecords returns those that lead to no API server although another of their IP family does. A whole
// family that fails may only lack a route from here, and clients try both at once (RFC 8305).
func (s APIServer) failingRecords() []Record {
	return slices.DeleteFunc(slices.Clone(s.Records), func(r Record) bool {
		replaces := func(other Record) bool { return other.State == OK && other.kind() == r.kind() }
		return r.State == OK || r.State == NotReady || !slices.ContainsFunc(s.Records, replaces)
	})
}

// DeadRecords returns the addresses of a working endpoint at which clients wait or fail. One that refuses
// costs them nothing.
func (s APIServer) DeadRecords() []Record {
	return slices.DeleteFunc(s.failingRecords(), func(r Record) bool { return r.State == Refused })
}

// DeleteRecords returns the advice to take some addresses out of the endpoint's name.
func (s APIServer) DeleteRecords(records []Record) string {
	var lines []string
	for _, r := range records {
		lines = append(lines, fmt.Sprintf(`"%s %s %s"`, s.host(), r.kind(), r.Address))
	}
	if len(lines) > 1 {
		return textfile.Foreign("delete the DNS records " + strings.Join(lines, ", "))
	}
	return textfile.Foreign("delete the DNS record " + strings.Join(lines, ""))
}

// kind returns the type of the record in DNS.
func (r Record) kind() string {
	if strings.Contains(r.Address, ":") {
		return "AAAA"
	}
	return "A"
}

// is takes an address with or without a port.
func (r Record) is(address string) bool {
	if withPort, err := netip.ParseAddrPort(address); err == nil {
		address = withPort.Addr().String()
	}
	return r.Address == address
}

// refusingRecords names the addresses of the endpoint at which nothing listens, unless that is a known API server's.
func (r *Report) refusingRecords() (advice []string) {
	endpoint := r.probedEndpoint()
	for _, record := range endpoint.failingRecords() {
		isItsServer := func(s APIServer) bool { return s.Name != "" && s.host() == record.Address }
		if record.State == Refused && !slices.ContainsFunc(r.APIServers.Items, isItsServer) {
			advice = append(advice, "nothing listens at the endpoint's address "+record.Address+"; unless a server is yet to come there, "+
				endpoint.DeleteRecords([]Record{record}))
		}
	}
	return advice
}
