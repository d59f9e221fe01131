package app

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/ownaddress"
	"github.com/hactl/hactl/internal/report"
)

// CheckAddress returns a *faults.Fault if the etcd pod of this node listens on an address that the
// machine does not have. It returns nil if either is unknown. Advertised addresses do not count:
// they may be those of a NAT.
func (m *Machine) CheckAddress(ctx context.Context) error {
	flags, _ := membership.ReadFlags(ctx, m.Host, config.ManifestsDir)
	if flags == nil {
		return nil
	}
	for url := range strings.SplitSeq(flags("listen-peer-urls"), ",") {
		named, _ := netip.ParseAddr(etcd.HostOf(url))
		own := m.judgeAddress(ctx, named, path.Dir(path.Dir(flags("trusted-ca-file"))))
		if own.Mistake { // the manifest is wrong, which a repair finds
			continue
		}
		if own.ByHand {
			return faults.CodeUnsafe.Fault(fmt.Sprintf("the move of this machine from %s to %s is not finished", own.Known, named),
				errors.New("its manifests have the new address, but its certificates have the old one")).With(
				faults.Here.Run("finish it", "hactl node set-address "+named.String()))
		}
		if err := m.CheckOwnURL(url, "at which its etcd listens"); err != nil {
			return err
		}
	}
	return nil
}

// judgeAddress compares an address in a manifest with this machine's certificates.
func (m *Machine) judgeAddress(ctx context.Context, named netip.Addr, certDir string) ownaddress.Judgement {
	prefixes, _ := m.Addresses() // without them, the manifest counts
	names, _ := m.Names(ctx)
	if len(names) == 0 {
		return ownaddress.Judgement{Known: named}
	}
	return ownaddress.Host{Files: m.Host, Name: names[0], CertDir: certDir, Held: ownaddress.Held(prefixes)}.Judge(ctx, named)
}

// CheckOwnURL returns a *faults.Fault if the host of a URL is an address that the machine does not
// have. Use says what the address is for.
func (m *Machine) CheckOwnURL(url, use string) error {
	address, _ := netip.ParseAddr(etcd.HostOf(url))
	prefixes, err := m.Addresses()
	if err != nil || !address.IsGlobalUnicast() {
		return nil
	}
	var own []string
	for _, p := range prefixes {
		if p.Addr().IsGlobalUnicast() {
			own = append(own, p.Addr().String())
		}
	}
	if slices.Contains(own, address.String()) {
		return nil
	}
	successor := "ADDRESS"
	if a, err := m.Address(); err == nil && a.Is4() == address.Is4() && slices.Contains(own, a.String()) {
		successor = a.String()
	}
	return faults.CodeUnsafe.Fault("this machine no longer has the address "+address.String()+", "+use,
		fmt.Errorf("its addresses are: %s", report.Names(own, 4))).With(
		faults.Here.Run("move this host to its new address", "hactl node set-address "+successor),
		faults.Here.Run("or give the machine the old one again", "ip address add "+address.String()+" dev INTERFACE"))
}
