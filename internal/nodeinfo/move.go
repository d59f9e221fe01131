package nodeinfo

import (
	"fmt"
	"net/netip"
	"slices"
)

// MovesFile has a list of Move on control planes and etcd hosts, from before the first of them is edited
// until all hosts have followed. The edited files no longer tell the old addresses.
const MovesFile = "/var/lib/hactl/moves.json"

// Move is an address that has been replaced by another.
type Move struct {
	// Host is "" for a virtual address or the endpoint.
	Host string     `json:"host,omitempty"`
	Old  netip.Addr `json:"old"`
	New  netip.Addr `json:"new"`
	// Member says that the host has a member of etcd.
	Member bool `json:"member,omitempty"`
	// ByHand says that someone has begun the move, so a file with the new address may not be in use yet.
	ByHand bool `json:"byHand,omitempty"`
}

// CheckMoves returns why some moves cannot be made together.
func CheckMoves(moves []Move) error {
	for _, m := range moves {
		switch {
		case !m.Old.IsGlobalUnicast() || !m.New.IsGlobalUnicast() || m.Old.Zone()+m.New.Zone() != "":
			return fmt.Errorf("%q or %q is not an address that other hosts can reach", m.Old, m.New)
		case m.Old.Is4() != m.New.Is4():
			return fmt.Errorf("%s and %s are of different IP families", m.Old, m.New)
		case slices.ContainsFunc(moves, func(other Move) bool { return other.Old == m.New }):
			return fmt.Errorf("%s is both an old and a new address, so a repeated run could not tell which is meant", m.New)
		case Successor(moves, m.Old) != m.New:
			return fmt.Errorf("%s has two successors", m.Old)
		}
	}
	return nil
}

// Successor returns the address that takes the place of one, or else that one.
func Successor(moves []Move, address netip.Addr) netip.Addr {
	for _, m := range moves {
		if m.Old == address {
			return m.New
		}
	}
	return address
}
