package reset

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

func TestLeftAddress(t *testing.T) {
	r := &resetter{Machine: &app.Machine{}}
	r.Interfaces = func() ([]loadbalancer.Interface, error) {
		networks := []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24"), netip.MustParsePrefix("10.0.0.100/32")}
		return []loadbalancer.Interface{{Name: "eth0", Networks: networks}}, nil
	}
	if got := r.leftAddress(netip.MustParseAddr("10.0.0.100")); !strings.HasSuffix(got, "ip address del 10.0.0.100/32 dev eth0") {
		t.Errorf("the warning is %q", got)
	}
	if got := r.leftAddress(netip.MustParseAddr("10.0.0.101")); got != "" {
		t.Errorf("another machine has the address, but: %s", got)
	}
}
