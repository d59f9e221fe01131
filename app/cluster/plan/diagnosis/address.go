package diagnosis

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// FormerAddress returns the address with which a host has joined, if its machine has lost that and has the
// file's instead. Otherwise it returns the zero value.
func FormerAddress(h spec.Host, f *nodeinfo.Facts) (former netip.Addr) {
	joined := strings.Split(f.Address, ",")
	same := f.NodeName == h.Name && string(f.Role) == string(h.Role) && !h.Absent
	if !same || slices.Contains(joined, h.Address.String()) || !slices.Contains(f.Addresses, h.Address.String()) {
		return netip.Addr{}
	}
	for _, text := range joined {
		address, err := netip.ParseAddr(text)
		lost := err == nil && address.IsGlobalUnicast() && !slices.Contains(f.Addresses, text)
		if lost && (len(joined) == 1 || address.Is4() == h.Address.Is4()) {
			former = address
		}
	}
	return former
}

// FollowMove returns the fixes for a host that has moved.
func FollowMove(h spec.Host, former netip.Addr) []string {
	return []string{
		"let the cluster follow: hactl cluster apply",
		"or only " + h.Name + ": " + advice.On(h.Name, "hactl node set-address "+h.Address.String()+" --from "+former.String()),
	}
}
