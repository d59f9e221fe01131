package trynetwork

import (
	"net/netip"
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

// A longer datagram would not reach a running node, and the trial would refuse each join.
func TestADatagramPassesTheGuardOfFlannel(t *testing.T) {
	order := &Order{Token: "ABCDEFGHIJKLMNOPQRSTUVWXYZ"}
	for _, sender := range []string{"192.168.100.100", "2001:db8:1111:2222:3333:4444:5555:6666"} {
		if size := len(order.datagram(netip.MustParseAddr(sender))); size > vxlanguard.ProbeSize {
			t.Errorf("from %s, it has %d bytes", sender, size)
		}
	}
}
