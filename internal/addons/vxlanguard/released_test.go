package vxlanguard_test

import (
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// This is what the flannel of commit 55ed363 records on a host where flannel has a private IPv4 address and a public IPv6 address.
func TestReleasedRecord(t *testing.T) {
	h := hosttest.NewMemory()
	if err := h.Mkdir(t.Context(), "/etc/cni/net.d", 0o755); err != nil {
		t.Fatal(err)
	}
	stored := []byte("iptables-nft closed\nip6tables-nft open\n")
	if err := h.WriteFile(t.Context(), "/etc/cni/net.d/10-hactl-flannel.conflist.guard", stored, 0o644); err != nil {
		t.Fatal(err)
	}
	record := vxlanguard.ReadRecord(t.Context(), h)
	for _, family := range vxlanguard.Families() {
		isClosed := record.State(family, vxlanguard.PublicChain) == vxlanguard.Closed
		if want := family.Device == "flannel.1"; isClosed != want {
			t.Errorf("%s: the rule is wanted: %t, want %t", family.Device, isClosed, want)
		}
	}
	if record.Settings != (vxlanguard.Settings{}) || record.Has(vxlanguard.NodesChain, vxlanguard.Closed) {
		t.Errorf("the record claims rules that its flannel lacks: %+v", record)
	}
}
