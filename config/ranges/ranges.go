// Package ranges compares a cluster's ranges for pods and Services with the addresses and routes of its
// hosts, and finds free ranges. It changes nothing.
package ranges

import (
	"fmt"
	"net/netip"
	"slices"
)

// CheckName is the name under which ignorePreflightErrors accepts a range that is in use.
const CheckName = "NetworkRanges"

// Field is the setting that has a range.
type Field string

// The fields.
const (
	Pods     Field = "networking.podSubnet"
	Services Field = "networking.serviceSubnet"
)

// Set has the ranges of a cluster.
type Set struct{ Pods, Services []netip.Prefix }

// Use is an address or a network that a cluster must leave alone.
type Use struct {
	Prefix netip.Prefix
	// What names it in a sentence, such as "the route 10.8.0.0/16 dev tun0".
	What string
	// Host is "" unless the uses of several hosts are compared at once.
	Host string
}

// Address returns the use of one address. Owner completes "the address A of".
func Address(a netip.Addr, owner string) Use {
	return Use{Prefix: single(a), What: fmt.Sprintf("the address %s of %s", a, owner)}
}

func single(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	return netip.PrefixFrom(a, a.BitLen())
}

// Conflict is a range that overlaps a use.
type Conflict struct {
	Field Field
	Range netip.Prefix
	Use   Use
	// Free could take the place of Range. It is zero if none was found.
	Free netip.Prefix
}

// IsInside reports whether the range has the whole use, which the cluster would take over. A wider
// network loses only a part, which may be empty.
func (c Conflict) IsInside() bool { return contains(c.Range, c.Use.Prefix) }

// What says what is wrong with the range.
func (c Conflict) What() string {
	if c.IsInside() {
		return fmt.Sprintf("%s %s contains %s", c.Field, c.Range, c.Use.What)
	}
	return fmt.Sprintf("%s %s lies within %s", c.Field, c.Range, c.Use.What)
}

// Effect is what follows from a conflict.
const Effect = "nodes and pods may fail to reach other machines in that range"

// Fix offers the free range for a cluster that does not exist yet.
func (c Conflict) Fix() string {
	return "choose a free range for " + string(c.Field) + c.example()
}

// Warning is the whole conflict in one line, for a cluster that does not exist yet.
func (c Conflict) Warning() string { return c.What() + ", so " + Effect + "; " + c.Fix() }

// LateWarning is Warning for a cluster that exists.
func (c Conflict) LateWarning() string {
	return c.What() + ", so " + Effect + "; only a new cluster can have another range" + c.example()
}

func (c Conflict) example() string {
	if !c.Free.IsValid() {
		return ""
	}
	return ", such as " + c.Free.String()
}

// Compare returns at most one conflict for each range and host: the first use inside the range, or else the
// first wider one. The free ranges overlap neither each other nor the set.
func (s Set) Compare(uses []Use) (list []Conflict) {
	own := slices.Concat(s.Pods, s.Services)
	compare := func(field Field, r netip.Prefix) {
		found := conflictsOf(field, r, uses)
		if len(found) == 0 {
			return
		}
		free := freeRange(field, r, own, uses)
		own = append(own, free)
		for _, c := range found {
			c.Free = free
			list = append(list, c)
		}
	}
	for _, r := range s.Pods {
		compare(Pods, r)
	}
	for _, r := range s.Services {
		compare(Services, r)
	}
	return list
}

func conflictsOf(field Field, r netip.Prefix, uses []Use) (list []Conflict) {
	index := map[string]int{}
	for _, u := range uses {
		if !r.Overlaps(u.Prefix) {
			continue
		}
		c := Conflict{Field: field, Range: r, Use: u}
		switch i, seen := index[u.Host]; {
		case !seen:
			index[u.Host] = len(list)
			list = append(list, c)
		case c.IsInside() && !list[i].IsInside():
			list[i] = c
		}
	}
	return list
}

// Choose returns the usual ranges for the IP family of an address, but a free one instead of each that contains a use.
func Choose(family netip.Addr, uses []Use) (pods, services netip.Prefix) {
	chosen := map[Field]netip.Prefix{Pods: usual(Pods, family), Services: usual(Services, family)}
	s := Set{Pods: []netip.Prefix{chosen[Pods]}, Services: []netip.Prefix{chosen[Services]}}
	for _, c := range s.Compare(uses) {
		if c.IsInside() && c.Free.IsValid() {
			chosen[c.Field] = c.Free
		}
	}
	return chosen[Pods], chosen[Services]
}

func usual(field Field, family netip.Addr) netip.Prefix {
	switch {
	case family.Is6() && field == Pods:
		return netip.MustParsePrefix("fd00:10:244::/56")
	case family.Is6():
		return netip.MustParsePrefix("fd00:10:96::/112")
	case field == Pods:
		return netip.MustParsePrefix("10.244.0.0/16")
	}
	return netip.MustParsePrefix("10.96.0.0/12")
}
