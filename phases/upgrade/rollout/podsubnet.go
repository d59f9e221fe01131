package rollout

import (
	"net/netip"
	"slices"

	"github.com/hactl/hactl/config"
)

// WidensPods reports whether each new pod range contains the old one, some are larger, and each node's share
// keeps its size.
func WidensPods(from, to *config.Cluster) bool {
	old, next := from.Networking.PodSubnets, to.Networking.PodSubnets
	contains := func(old, next netip.Prefix) bool { return next.Bits() <= old.Bits() && next.Contains(old.Addr()) }
	sameSize := func(old, next netip.Prefix) bool { return next.Bits() == old.Bits() }
	narrow := *to
	narrow.Networking.PodSubnets = old
	return slices.EqualFunc(old, next, contains) && !slices.EqualFunc(old, next, sameSize) && narrow.NodeCapacity() == from.NodeCapacity()
}

// BesidesPodSubnet returns the changes without that of the pod range.
func BesidesPodSubnet(changes []Change) []Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Setting == "networking.podSubnet" })
}
