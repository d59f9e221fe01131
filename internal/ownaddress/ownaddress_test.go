package ownaddress

import (
	"net/netip"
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
