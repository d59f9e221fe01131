//go:build linux && e2e && soak

package e2e

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const localMirror = "kind: Hosts\nsoftware: {mirror: " + build.MirrorDir + "}\n"

func startFrugalFleet(t *testing.T, o nodes.Options, example string) *fleetLab {
	f := startFleet(t, o, example)
	for _, n := range f.Nodes() {
		makeFrugal(t, n)
	}
	return f
}

// with returns a copy of f whose file has these replacements.
func (f *fleetLab) with(t *testing.T, pairs ...string) *fleetLab {
	t.Helper()
	other := *f
	for pair := range slices.Chunk(pairs, 2) {
		other.edit(t, pair[0], pair[1])
	}
	return &other
}

// useLabNetwork replaces the example's flannel, for which prepared nodes have no image.
func (f *fleetLab) useLabNetwork(t *testing.T) {
	t.Helper()
	f.edit(t, "podNetwork: flannel\n", "")
	f.edit(t, "kubernetesVersion:", "networking: {podSubnet: "+podCIDR+"}\nkubernetesVersion:")
	if err := f.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
}

func (f *fleetLab) allButLaptop() []*nodes.Node {
	return slices.DeleteFunc(f.Nodes(), func(n *nodes.Node) bool { return n == f.laptop })
}
