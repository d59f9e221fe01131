// Package ownaddress tells a host that has moved from one whose manifest is wrong. Anyone can edit a manifest, so
// it believes the certificates, which the cluster has signed for this host.
package ownaddress

import (
	"context"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

// Judgement says which address the cluster knows a host by.
type Judgement struct {
	// Known is that address. It is the one in the manifest, unless the certificates contradict that.
	Known netip.Addr
	// Mistake says that the host still has Known, and that its manifest names an address which it does not have.
	Mistake bool
	// ByHand says that the host has lost Known, and that someone has written its new address into the manifest.
	ByHand bool
}

// Host is a control plane or an etcd host.
type Host struct {
	Files host.Machine
	// Name is the name of its Node or its member. A certificate without it is of another host, and proves nothing.
	Name, CertDir string
	// Held are the addresses that the machine has.
	Held []netip.Addr
}

// Judge compares the address that a manifest or a unit names with the host's certificates.
func (h Host) Judge(ctx context.Context, named netip.Addr) Judgement {
	if _, err := h.Files.Stat(ctx, state.AddressFile); err == nil { // hactl itself is changing both
		return Judgement{Known: named}
	}
	return judge(h.certified(ctx), named, h.Held)
}

// judge takes the host's own address as the first of the certified ones.
func judge(certified []netip.Addr, named netip.Addr, held []netip.Addr) Judgement {
	i := slices.IndexFunc(certified, func(a netip.Addr) bool { return a.Is4() == named.Is4() })
	if i < 0 || !named.IsGlobalUnicast() {
		return Judgement{Known: named}
	}
	own := certified[i]
	switch holdsOwn, holdsNamed := slices.Contains(held, own), slices.Contains(held, named); {
	case holdsOwn && !holdsNamed && !slices.Contains(certified, named):
		return Judgement{Known: own, Mistake: true}
	case !holdsOwn && holdsNamed && !slices.Contains(certified, named):
		return Judgement{Known: own, ByHand: true}
	}
	return Judgement{Known: named}
}

// certified returns the addresses in the certificate of the host's member, or else in the certificate of its API
// server, without the address of Service kubernetes. hactl and kubeadm put the host's own address first among
// the rest, but another CA may not.
func (h Host) certified(ctx context.Context) []netip.Addr {
	if list := h.addressesIn(ctx, "etcd/peer.crt"); len(list) > 0 {
		return list
	}
	if _, err := h.Files.Stat(ctx, path.Join(h.CertDir, "ca.key")); err != nil {
		return nil
	}
	server, err := staticpod.Read(ctx, h.Files, config.ManifestsDir, "kube-apiserver")
	if err != nil {
		return nil
	}
	serviceRanges, _ := staticpod.Flag(server, "service-cluster-ip-range")
	return outsideOf(serviceRanges, h.addressesIn(ctx, "apiserver.crt"))
}

// outsideOf returns the addresses that lie in none of the ranges, which commas separate. If a range cannot be read,
// it returns none.
func outsideOf(ranges string, addresses []netip.Addr) []netip.Addr {
	for text := range strings.SplitSeq(ranges, ",") {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return nil
		}
		addresses = slices.DeleteFunc(addresses, prefix.Contains)
	}
	return addresses
}

func (h Host) addressesIn(ctx context.Context, file string) (list []netip.Addr) {
	data, _ := h.Files.ReadFile(ctx, path.Join(h.CertDir, file)) // what cannot be read proves nothing
	chain, err := certs.ParseCerts(data)
	if err != nil || !slices.Contains(chain[0].DNSNames, h.Name) {
		return nil
	}
	for _, ip := range chain[0].IPAddresses {
		if a, _ := netip.AddrFromSlice(ip); a.Unmap().IsGlobalUnicast() {
			list = append(list, a.Unmap())
		}
	}
	return list
}

// Held returns the addresses of a machine's interfaces.
func Held(prefixes []netip.Prefix) (list []netip.Addr) {
	for _, p := range prefixes {
		list = append(list, p.Addr().Unmap())
	}
	return list
}
