package vxlanguard_test

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestDroppedCountsOnlyUnknownSenders(t *testing.T) {
	for _, last := range []string{"-A HACTL-NODES -c 7 938 -j DROP\n", "-A HACTL-NODES -j DROP -c 7 938\n"} {
		h := hosttest.NewMemory()
		h.Handle("iptables", func(argv []string) ([]byte, error) {
			if slices.Contains(argv, "-v") {
				return []byte("-N HACTL-NODES\n-A HACTL-NODES -i cni0 -c 1 134 -j DROP\n" + last), nil
			}
			return []byte("-A INPUT -p udp -m udp --dport 8472 -j HACTL-NODES\n-A HACTL-NODES -j DROP\n"), nil
		})
		machine := h
		rules, err := vxlanguard.Record{}.Rules(t.Context(), machine, vxlanguard.Families()[0])
		if n := rules.Dropped(t.Context(), machine); n != 7 || err != nil {
			t.Errorf("with %q: %d, %v", last, n, err)
		}
	}
}
