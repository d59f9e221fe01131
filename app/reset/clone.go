package reset

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/ownaddress"
	"github.com/hactl/hactl/phases/shared/membership"
)

// originalLimit is how long the machine at this node's former address has to answer.
const originalLimit = 2 * time.Second

// lostAddress returns the address that the kubelet or etcd is set up for, if this machine does not have it. The
// machine has then moved, or is a clone. Advertised addresses do not count: they may be those of a NAT.
func (r *resetter) lostAddress(ctx context.Context) netip.Addr {
	named, _ := r.kubelet.Command.Flag("node-ip")
	named, _, _ = strings.Cut(named, ",")
	if flags, _ := membership.ReadFlags(ctx, r.Host, r.manifestsDir(ctx)); flags != nil {
		peerURL, _, _ := strings.Cut(flags("listen-peer-urls"), ",")
		named = cmp.Or(named, etcd.HostOf(peerURL))
	}
	address, _ := netip.ParseAddr(named)
	if !address.IsGlobalUnicast() {
		return netip.Addr{}
	}
	prefixes, err := r.Addresses()
	if err != nil || slices.Contains(ownaddress.Held(prefixes), address) || r.onlyManifestIsWrong(ctx) {
		return netip.Addr{}
	}
	return address
}

// onlyManifestIsWrong reports whether this machine has the address in its certificates, although its manifest was
// copied from another control plane.
func (r *resetter) onlyManifestIsWrong(ctx context.Context) bool {
	_, hasNodeIP := r.kubelet.Command.Flag("node-ip")
	return !hasNodeIP && r.CheckAddress(ctx) == nil
}

// original returns the address of the machine that this one is a clone of, "" if no kubelet answers there. The
// Node and the member of etcd belong to that machine.
func (r *resetter) original(ctx context.Context) string {
	address := r.lostAddress(ctx)
	if !address.IsValid() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, originalLimit)
	defer cancel()
	conn, err := r.DialTCP(ctx, "tcp", netip.AddrPortFrom(address, uint16(cmp.Or(r.kubelet.Port, 10250))).String())
	if err != nil {
		return ""
	}
	_ = conn.Close()
	return address.String()
}
