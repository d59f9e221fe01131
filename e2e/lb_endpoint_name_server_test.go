//go:build linux && e2e && soak

package e2e

import (
	"net"
	"slices"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/hactl/hactl/e2e/nodes"
)

// addressRecords are the records of one name. Like most name servers, it rotates their order.
type addressRecords struct {
	name string

	mu        sync.Mutex
	addresses []dnsmessage.AResource
}

// serveName makes the laptop the name server of all nodes. The name has the addresses of these hosts.
func (f *fleetLab) serveName(t *testing.T, name string, hosts ...string) *addressRecords {
	t.Helper()
	records := &addressRecords{name: name + "."}
	records.point(f.Lab, hosts...)
	server := f.laptop.Address().String()
	var conn net.PacketConn
	var err error
	fatalIf(t, f.laptop.InNetwork(func() { conn, err = net.ListenPacket("udp", server+":53") }))
	fatalIf(t, err)
	t.Cleanup(func() { conn.Close() })
	go records.serve(conn)
	for _, n := range f.Nodes() {
		must(t, n, "sh", "-ec", "echo nameserver $0 >/etc/resolv.conf", server)
	}
	return records
}

func (r *addressRecords) point(lab *nodes.Lab, hosts ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addresses = nil
	for _, host := range hosts {
		r.addresses = append(r.addresses, dnsmessage.AResource{A: lab.Node(host).Address().As4()})
	}
}

func (r *addressRecords) serve(conn net.PacketConn) {
	packet := make([]byte, 1500)
	for {
		size, client, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		if query.Unpack(packet[:size]) != nil || len(query.Questions) != 1 {
			continue
		}
		if answer, err := r.answer(query).Pack(); err == nil {
			conn.WriteTo(answer, client) // the client asks again if this is lost
		}
	}
}

func (r *addressRecords) answer(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	answer := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}
	if question.Name.String() != r.name {
		answer.RCode = dnsmessage.RCodeNameError
		return answer
	}
	if question.Type != dnsmessage.TypeA {
		return answer
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, address := range r.addresses {
		header := dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET, TTL: 1}
		answer.Answers = append(answer.Answers, dnsmessage.Resource{Header: header, Body: &address})
	}
	r.addresses = slices.Concat(r.addresses[1:], r.addresses[:1])
	return answer
}
