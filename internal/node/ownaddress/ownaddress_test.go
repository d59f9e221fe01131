package ownaddress

import (
	"net/netip"
	"slices"
	"testing"
)

func TestJudge(t *testing.T) {
	address := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, last}) }
	list := func(last ...byte) (all []netip.Addr) {
		for _, n := range last {
			all = append(all, address(n))
		}
		return all
	}
	for name, c := range map[string]struct {
		certified, held []netip.Addr
		named           byte
		want            Judgement
	}{
		"Intact":          {list(1), list(1), 1, Judgement{Known: address(1)}},
		"Moved":           {list(1), list(9), 1, Judgement{Known: address(1)}},
		"MovedWithSed":    {list(1), list(9), 9, Judgement{Known: address(1), ByHand: true}},
		"CopiedManifest":  {list(1), list(1), 2, Judgement{Known: address(1), Mistake: true}},
		"OtherInterface":  {list(1), list(1, 2), 2, Judgement{Known: address(2)}},
		"AllMembersNamed": {list(1, 2, 3), list(2), 2, Judgement{Known: address(2)}},
		"NoCertificate":   {nil, list(9), 1, Judgement{Known: address(1)}},
	} {
		if got := judge(c.certified, address(c.named), c.held); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTheServiceAddressIsNotTheHosts(t *testing.T) {
	own, service := netip.MustParseAddr("10.0.0.12"), netip.MustParseAddr("10.96.0.1")
	for signer, certified := range map[string][]netip.Addr{"hactl": {own, service}, "kubeadm": {service, own}} {
		if got := outsideOf("fd00::/108,10.96.0.0/12", certified); !slices.Equal(got, []netip.Addr{own}) {
			t.Errorf("in the order of %s: got %v", signer, got)
		}
	}
	if got := outsideOf("10.96.0.0", []netip.Addr{service, own}); got != nil {
		t.Errorf("with a mistyped range: got %v", got)
	}
}
