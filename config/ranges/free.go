package ranges

import (
	"net/netip"
	"slices"
)

// freeRange returns a range like r that overlaps none of the cluster's own and no use. If wide routes leave
// none, a range within them is still better than one that contains a use. It is zero if none is better than r.
func freeRange(field Field, r netip.Prefix, own []netip.Prefix, uses []Use) netip.Prefix {
	isUnused := func(p netip.Prefix) bool {
		return !slices.ContainsFunc(uses, func(u Use) bool { return p.Overlaps(u.Prefix) })
	}
	containsNoUse := func(p netip.Prefix) bool {
		return !slices.ContainsFunc(uses, func(u Use) bool { return contains(p, u.Prefix) })
	}
	list := slices.DeleteFunc(candidates(field, r), func(p netip.Prefix) bool { return slices.ContainsFunc(own, p.Overlaps) })
	i := slices.IndexFunc(list, isUnused)
	if i < 0 && !containsNoUse(r) {
		i = slices.IndexFunc(list, containsNoUse)
	}
	if i < 0 {
		return netip.Prefix{}
	}
	return list[i]
}

func contains(outer, inner netip.Prefix) bool {
	return inner.Bits() >= outer.Bits() && outer.Overlaps(inner)
}

// candidates returns private ranges of the family of r, the best first. Pods keep their room where they can, because
// it limits the number of nodes. A /16 is plenty for Services, and easier to place.
func candidates(field Field, r netip.Prefix) []netip.Prefix {
	const roomyBits = 16
	switch {
	case r.Addr().Is6():
		return candidates6(usual(field, r.Addr()).Addr(), max(r.Bits(), roomyBits))
	case field == Pods && r.Bits() < roomyBits:
		return append(candidates4(r.Bits()), candidates4(roomyBits)...)
	}
	return candidates4(max(r.Bits(), roomyBits))
}

// candidates4 has ranges of RFC 1918 and RFC 6598. It leaves out the first networks of each block, which
// people and Docker take first.
func candidates4(bits int) (list []netip.Prefix) {
	for _, block := range []struct{ first, from, to, bits int }{
		{first: 10, from: 42, to: 255, bits: 8},
		{first: 172, from: 20, to: 31, bits: 12},
		{first: 100, from: 64, to: 127, bits: 10},
	} {
		for second := block.from; second <= block.to && bits >= block.bits; second++ {
			p := netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(block.first), byte(second)}), bits)
			if p == p.Masked() {
				list = append(list, p)
			}
		}
	}
	return list
}

// candidates6 varies the second byte of a unique local address (RFC 4193).
func candidates6(like netip.Addr, bits int) (list []netip.Prefix) {
	address := like.As16()
	for second := 0x42; second <= 0xff; second++ {
		address[1] = byte(second)
		list = append(list, netip.PrefixFrom(netip.AddrFrom16(address), bits).Masked())
	}
	return list
}
