package status

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestAddressChanged(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		ports := w.Ports()
		ports.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix("10.0.0.7/24")}, nil }
		r, err := Status(t.Context(), &app.App{Ports: ports}, Input{})
		if err != nil || r.Healthy {
			t.Fatalf("%+v, %v", r, err)
		}
		if first := r.Findings[0].What; !strings.Contains(first, "no longer has the address 10.0.0.11") || !strings.Contains(first, "10.0.0.7") {
			t.Errorf("the first finding does not name both addresses: %s", first)
		}
	})
}
