package reset

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/ownaddress"
)

// originalLimit is how long the machine at this node's former address has to answer.
const originalLimit = 2 * time.Second

// lostAddress returns the address that the kubelet or etcd is set up for, if this machine does not have it. The
// machine has then moved, or is a clone. Advertised addresses do not count: they may be those of a NAT.
func (r *resetter) lostAddress(ctx context.Context) netip.Addr {
	nodeIPs, _ := r.kubelet.Command.Flag("node-ip")
	nodeIP, _, _ := strings.Cut(nodeIPs, ",")
	named := []string{nodeIP}
	if flags, _ := membership.ReadFlags(ctx, r.Host, r.manifestsDir(ctx)); flags != nil {
		peerURL, _, _ := strings.Cut(flags("listen-peer-urls"), ",")
		named = append(named, etcd.HostOf(peerURL))
	}
	prefixes, err := r.Addresses()
	if err != nil {
		return netip.Addr{}
	}
	for _, text := range named {
		address, _ := netip.ParseAddr(text)
		if address.IsGlobalUnicast() && !slices.Contains(ownaddress.Held(prefixes), address) && !r.onlyManifestIsWrong(ctx) {
			return address
		}
	}
	return netip.Addr{}
}

// onlyManifestIsWrong reports whether this machine has the address in its certificates, although its manifest was
// copied from another control plane.
func (r *resetter) onlyManifestIsWrong(ctx context.Context) bool {
	_, hasNodeIP := r.kubelet.Command.Flag("node-ip")
	return !hasNodeIP && r.CheckAddress(ctx) == nil
}

// original returns the address of the machine that this one is a clone of, "" if neither a kubelet nor etcd listens
// there. The Node and the member of etcd belong to that machine.
func (r *resetter) original(ctx context.Context) string {
	address := r.lostAddress(ctx)
	if !address.IsValid() {
		return ""
	}
	places := []string{netip.AddrPortFrom(address, uint16(cmp.Or(r.kubelet.Port, 10250))).String()}
	if flags, _ := membership.ReadFlags(ctx, r.Host, r.manifestsDir(ctx)); flags != nil {
		places = append(places, strings.TrimPrefix(etcd.ClientURL(address.String()), "https://"))
	}
	if slices.ContainsFunc(places, func(place string) bool { return r.knock(ctx, place) == accepted }) {
		return address.String()
	}
	return ""
}

// answer is what a machine does with a connection.
type answer int

const (
	silent answer = iota
	accepted
	refused
)

// knock connects to a host and port, and hangs up.
func (r *resetter) knock(ctx context.Context, place string) answer {
	ctx, cancel := context.WithTimeout(ctx, originalLimit)
	defer cancel()
	conn, err := r.DialTCP(ctx, "tcp", place)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return refused
	case err != nil:
		return silent
	}
	_ = conn.Close()
	return accepted
}
