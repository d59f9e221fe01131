package vrrp

import (
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/hactl/hactl/templates/lbfiles"
)

func TestHoldersPriority(t *testing.T) {
	advert := func(version, id, priority, lastByte byte) []byte {
		return []byte{version<<4 | 1, id, priority, 1, 0, 50, 0, 0, 10, 0, 0, lastByte}
	}
	for name, c := range map[string]struct {
		reason  string
		packets [][]byte
		want    int
	}{
		"Silence":      {"a firewall may drop them", nil, 0},
		"First":        {"one advertisement is enough", [][]byte{advert(3, 7, 200, 100), advert(3, 7, 9, 100)}, 200},
		"OtherID":      {"that is another group", [][]byte{advert(3, 8, 200, 100), nil, advert(3, 7, 9, 100)}, 9},
		"OtherAddress": {"Keepalived drops it", [][]byte{advert(3, 7, 200, 101)}, 0},
		"OtherVersion": {"Keepalived drops it", [][]byte{advert(2, 7, 200, 100)}, 0},
	} {
		next := func() ([]byte, net.Addr, error) {
			if len(c.packets) == 0 {
				return nil, nil, io.EOF
			}
			packet := c.packets[0]
			c.packets = c.packets[1:]
			return packet, nil, nil
		}
		if got := (Group{ID: 7, Address: netip.MustParseAddr("10.0.0.100")}).holdersPriority(next); got != c.want {
			t.Errorf("%s: %s: got %d, want %d", name, c.reason, got, c.want)
		}
	}
}

func TestConfiguredPriority(t *testing.T) {
	file, err := lbfiles.Keepalived{
		Process: "haproxy", Port: 6443, Interface: "eth0", State: lbfiles.Backup, Priority: 123, RouterID: 7,
		Address: netip.MustParsePrefix("10.0.0.100/24"),
	}.Render()
	if got := ConfiguredPriority(file); err != nil || got != 123 {
		t.Errorf("got %d and %v, want 123", got, err)
	}
	if got := ConfiguredPriority(nil); got != 255 {
		t.Errorf("a host of unknown priority can be outranked: %d", got)
	}
}
