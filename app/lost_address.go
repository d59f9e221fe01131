package app

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/report"
)

// CheckAddress returns a *phases.Fault if the etcd pod of this node listens on an address that the
// machine does not have. It returns nil if either is unknown. Advertised addresses do not count:
// they may be those of a NAT.
func (m *Machine) CheckAddress(ctx context.Context) error {
	flags, _ := membership.ReadFlags(ctx, m.Host, config.ManifestsDir)
	if flags == nil {
		return nil
	}
	prefixes, err := m.Addresses()
	if err != nil {
		return nil
	}
	var own []string
	for _, p := range prefixes {
		if p.Addr().IsGlobalUnicast() {
			own = append(own, p.Addr().String())
		}
	}
	for url := range strings.SplitSeq(flags("listen-peer-urls"), ",") {
		address, err := netip.ParseAddr(etcd.HostOf(url))
		if err != nil || !address.IsGlobalUnicast() || slices.Contains(own, address.String()) {
			continue
		}
		return phases.CodeUnsafe.Fault("this machine no longer has the address "+address.String()+", at which its etcd listens",
			fmt.Errorf("its addresses are: %s", report.Names(own, 4)),
			"give the machine that address again; a second one will do: ip address add "+address.String()+" dev INTERFACE",
			"or, if the other control planes have a quorum: hactl node remove on one of them, then hactl reset and hactl join here")
	}
	return nil
}
