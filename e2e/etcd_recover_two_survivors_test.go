//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestRecoverWithTwo loses three of five control planes. One of the two others lacks the last
// writes, so the cluster is only recovered on the other one.
func TestRecoverWithTwo(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "recovertwo", ControlPlanes: 5, LoadBalancers: 1})
	r := initialized(t, lab)
	network(t, lab)
	planes := lab.Nodes()[:5]
	for _, n := range planes[1:] {
		mustJoin(t, n, r)
	}
	behind, ahead := planes[3], planes[4]
	own := "https://" + ahead.Address().String() + ":6443" // the load balancer needs a moment
	if err := behind.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		kubectl(t, ahead, "--server", own, "create", "configmap", fmt.Sprintf("write-%d", i))
	}
	for _, n := range planes[:3] {
		if err := n.PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := behind.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if o := hactl(t, behind, "recover", "--yes"); o.code != 5 || !strings.Contains(o.stderr, "has later data") {
		t.Fatalf("exit code %d after %.1f s\n%s%s", o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	o := mustHactl(t, ahead, "recover", "--yes")
	t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	there := strings.Fields(kubectl(t, ahead, "--server", own, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	for i := range 20 {
		if name := fmt.Sprintf("write-%d", i); !slices.Contains(there, name) {
			t.Errorf("%s was confirmed, and is lost", name)
		}
	}
	// The other one joins the new cluster after a reset.
	mustHactl(t, behind, "reset", "--force")
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	mustJoin(t, behind, r)
	healthyMembers(t, ahead, behind.Name(), ahead.Name())
}
