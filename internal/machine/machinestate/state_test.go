//go:build linux

package machinestate_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/testing/faulttest"
)

func TestSeededFaultsComeFirst(t *testing.T) {
	seeds := 120
	if testing.Short() {
		seeds = 40
	}
	kinds := map[string]bool{}
	for seed := range seeds {
		m := newMachine(t)
		withoutPods := m.texts[links]
		m.add(links, podLink)
		m.remember()
		m.set(links, withoutPods) // a fault of a pod's own link is not one of the machine
		fault := faulttest.Machine{Read: m.read, Spare: "10.0.0.3"}.Draw(rand.New(rand.NewPCG(uint64(seed), 0)))
		m.run(fault.Cause)
		m.live()
		m.drift()
		if lines := m.summary(); fault.NamedIn(lines) != 0 {
			t.Errorf("seed %d: %s is not the first of:\n%s", seed, fault.Cause, strings.Join(lines, "\n"))
		}
		kinds[fault.Kind] = true
	}
	if len(kinds) < 8 {
		t.Errorf("only these kinds were drawn: %v", kinds)
	}
}

func TestPodsChangeNothing(t *testing.T) {
	m := newMachine(t)
	m.set("/etc/keepalived/keepalived.conf", "virtual_ipaddress {\n  10.0.0.100/24 dev eth0\n}\n")
	withPods := m.texts[links]
	m.edit(links, `cni0: <(\S+) mtu 1450`, "cni0: <NO-CARRIER,$1 mtu 1500")
	m.remember()
	m.set(links, withPods)
	m.live()
	m.add(addresses, `2: eth0    inet 10.0.0.100/24 scope global secondary eth0\       valid_lft forever preferred_lft forever`)
	m.add(routes, "local 10.0.0.100 dev eth0 table local proto kernel scope host src 10.0.0.21")
	if r := machinestate.Examine(t.Context(), m.host); r.Differs() {
		t.Errorf("changed: %v", r.Changes)
	}
	m.remember() // with the new module
	writes := len(m.host.Changes())
	if _, err := machinestate.Remember(t.Context(), m.host, noNetwork, time.Now()); err != nil {
		t.Fatal(err)
	}
	if len(m.host.Changes()) != writes {
		t.Error("the same state is written again")
	}
}

// The bridge loses its MTU with its last pod, and its carrier up to a second later.
func TestBridgeHasAnMTUOnlyWithPods(t *testing.T) {
	m := newMachine(t)
	m.run("ip link set cni0 mtu 1500")
	m.remember()
	m.run("ip link set cni0 mtu 1450")
	m.live()
	if r := machinestate.Examine(t.Context(), m.host); r.Differs() {
		t.Errorf("changed by the next pod: %v", r.Changes)
	}
	m.remember()
	m.run("ip link set cni0 mtu 1200")
	if !slices.Contains(m.summary(), "the MTU of cni0 is 1200, and was 1450") {
		t.Errorf("on a node with a pod: %q", m.summary())
	}
}

func TestOnlyPodsMissTheBridge(t *testing.T) {
	m := newMachine(t)
	m.remember()
	for _, list := range []string{links, addresses, routes} {
		m.edit(list, `^.*cni0.*\n`, "")
	}
	if r := machinestate.Examine(t.Context(), m.host); r.Differs() {
		t.Errorf("changed on a node without pods: %v", r.Changes)
	}
	m.live()
	if !slices.Contains(m.summary(), "gone: the link cni0 (up)") {
		t.Errorf("on a node with a pod: %q", m.summary())
	}
}

func TestHarmlessChangesAreNotLikely(t *testing.T) {
	m := newMachine(t)
	m.remember()
	m.drift()
	r := machinestate.Examine(t.Context(), m.host)
	if likely := machinestate.Likely(r.Changes); len(likely) > 0 || !slices.Contains(m.summary(), "the kernel is 6.12.9, and was 6.12.1") {
		t.Errorf("likely: %q; all: %q", likely, m.summary())
	}
}

func TestUnreadIsNotGone(t *testing.T) {
	m := newMachine(t)
	m.remember()
	m.host.Handle(rules, func([]string) ([]byte, error) { return nil, errors.New("another program holds the lock") })
	if r := machinestate.Examine(t.Context(), m.host); r.Differs() || slices.Contains(r.Unchanged, machinestate.IPTables) {
		t.Errorf("changed: %v; unchanged: %v", r.Changes, r.Unchanged)
	}
}

func TestTheRecordBeforeIsKept(t *testing.T) {
	m := newMachine(t)
	m.remember()
	m.run("ip route delete default") // which no check notices
	m.remember()
	const gone = "gone: the route default via 10.0.0.1 dev eth0"
	for _, latest := range []string{"", "{", `{"format":2,"state":{"links":{}}}`} {
		if latest != "" {
			m.set(machinestate.File, latest)
		}
		if !slices.Contains(m.summary(), gone) {
			t.Errorf("with the record %q: %q", latest, m.summary())
		}
	}
}

func TestRecordsArePrivateAndBounded(t *testing.T) {
	m := newMachine(t)
	if err := m.host.WriteFile(t.Context(), "/proc/sys/net/ipv4/tcp_fastopen_key", []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.edit(rules, `^\*filter$`, `*filter`+"\n"+`-A INPUT -m comment --comment "password hunter2" -j ACCEPT`)
	m.add(mounts, "50 20 0:50 / /mnt rw - fuse https://me:hunter2@files/ rw,password=hunter2")
	m.set("/etc/containerd/certs.d/r/hosts.toml", "authorization = 'hunter2'")
	m.add("/etc/hosts", "10.0.0.5 "+strings.Repeat("x", 1<<20))
	m.remember()
	data, _ := m.host.ReadFile(t.Context(), machinestate.File)
	info, err := m.host.Stat(t.Context(), machinestate.File)
	if err != nil || info.Mode.Perm() != 0o600 || info.Size > 1<<14 || strings.Contains(string(data), "hunter2") {
		t.Errorf("%v, %+v:\n%.5000s", err, info, data)
	}
}

func TestAHostsReportStaysShort(t *testing.T) {
	long := strings.Repeat("line\n", 1000)
	r := machinestate.Report{Files: slices.Repeat([]string{long}, 100), Unchanged: []machinestate.Area{machinestate.Area(long)}}
	for i := range 100 {
		r.Changes = append(r.Changes, machinestate.Change{Area: "other", Thing: strings.Repeat("x", i) + long, How: machinestate.Altered, Was: long, Is: long})
	}
	if text := r.Summary(machinestate.Symptom{}); strings.Count(text, "\n") > 20 || len(text) > 8000 {
		t.Errorf("%d bytes:\n%.2000s", len(text), text)
	}
}

func TestWithoutARecordOtherHostsCount(t *testing.T) {
	var states []machinestate.State
	for _, number := range []string{"1", "2", "3"} {
		m := newMachine(t)
		for _, name := range []string{addresses, routes, links} {
			m.edit(name, `10\.0\.0\.21|00:21`, "10.0.0.2"+number)
			m.edit(name, `10\.244\.1\.`, "10.244."+number+".")
		}
		m.set("/proc/sys/vm/swappiness", number)
		if number == "1" {
			m.run("ip link set eth0 mtu 1400")
		}
		states = append(states, machinestate.Read(t.Context(), m.host))
	}
	got := (&machinestate.Report{State: states[0]}).SummaryBeside("b, c", states[1:], machinestate.Symptom{})
	if diff := cmp.Diff([]string{"the MTU of eth0 is 1400, and there it is 1500"}, strings.Split(got, "\n")[1:]); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestLostNameServers(t *testing.T) {
	for name, c := range map[string]struct {
		answering []string
		next      string
		lost      bool
	}{
		"NewOneIsSilent": {[]string{"10.0.0.2:53"}, "10.0.0.3", true},
		"NewOneAnswers":  {[]string{"10.0.0.2:53", "10.0.0.3:53"}, "10.0.0.3", false},
		"OfflineSite":    {nil, "10.0.0.3", false},
		"Unchanged":      {[]string{"10.0.0.2:53"}, "10.0.0.2", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			var asked []string
			dial := func(_ context.Context, _, address string) (net.Conn, error) {
				asked = append(asked, address)
				client, server := net.Pipe()
				go func() {
					query := make([]byte, 512)
					if n, _ := server.Read(query); slices.Contains(c.answering, address) {
						_, _ = server.Write(query[:n])
					}
				}()
				return client, nil
			}
			if _, err := machinestate.Remember(t.Context(), m.host, dial, time.Now()); err != nil {
				t.Fatal(err)
			}
			m.set("/etc/resolv.conf", "nameserver "+c.next)
			asked = nil
			former, _ := machinestate.LostNameServers(t.Context(), m.host, dial)
			if former != nil != c.lost || slices.Contains(asked, "10.0.0.2:53") {
				t.Errorf("%s: lost %v after asking %v", name, former, asked)
			}
		})
	}
}

func TestTheQueryAsksForTheRootsNameServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const afterID = "\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x01" // RFC 1035, section 4.1
		for _, sameID := range []bool{true, false} {
			dial := func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				go func() {
					query := make([]byte, 512)
					n, _ := server.Read(query)
					if string(query[2:n]) != afterID {
						t.Errorf("the query is %x", query[:n])
					}
					if !sameID {
						query[0]++
					}
					_, _ = server.Write(append(query[:2], "\x81\x05\x00\x00\x00\x00\x00\x00\x00\x00"...)) // refused
				}()
				return client, nil
			}
			if got := machinestate.AnyAnswers(t.Context(), dial, []netip.Addr{netip.MustParseAddr("10.0.0.2")}, 1); got != sameID {
				t.Errorf("a reply with the same ID (%t) counts: %t", sameID, got)
			}
		}
	})
}

// A new node is first recorded without pods.
func TestALaterCheckRecordsTheMTUOfTheBridge(t *testing.T) {
	m := newMachine(t)
	m.remember()
	m.add(links, podLink)
	m.remember()
	m.run("ip link set cni0 mtu 1200")
	if !slices.Contains(m.summary(), "the MTU of cni0 is 1200, and was 1450") {
		t.Errorf("after a check with pods: %q", m.summary())
	}
}
