package bootstrap_test

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

func TestUnspecifiedAddress(t *testing.T) {
	for given, want := range map[string]string{"0.0.0.0": "10.0.0.11", "::": "fd00::11"} {
		synctest.Test(t, func(t *testing.T) {
			ports, c := apptest.NewWorld(t).Ports(), apptest.Input().Config
			ports.AddressIPv6 = func() netip.Addr { return netip.MustParseAddr("fd00::11") }
			if c.Local.Address = netip.MustParseAddr(given); c.Local.Address.Is6() {
				c.Cluster.Networking = config.Networking{ServiceSubnets: []netip.Prefix{netip.MustParsePrefix("fd01::/112")}}
			}
			err := app.NewMachine(ports, true).CompleteInit(t.Context(), c, func(string) (string, error) {
				return release.Default().Version, nil
			})
			if err != nil || c.Local.Address.String() != want {
				t.Errorf("%s becomes %s, %v; want %s", given, c.Local.Address, err, want)
			}
		})
	}
}
