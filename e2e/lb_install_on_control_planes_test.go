//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestVirtualAddress installs HAProxy and Keepalived on the control planes: the API
// servers stay at port 6443, and the endpoint is another port of the virtual address. The
// host that holds the address fails.
func TestVirtualAddress(t *testing.T) {
	lab := start(t, nodes.Options{Name: "lbvip", ControlPlanes: 3})
	b := &balancers{lab: lab, cp: lab.Node("cp-2"), hosts: lab.Nodes(), vip: nodes.SpareAddress.String(), endpoint: virtualEndpoint()}
	var addresses []string
	for _, n := range b.hosts {
		addresses = append(addresses, n.Address().String())
	}
	among := "--balancer=" + strings.Join(addresses, ",")
	openPage(t, lab, "load-balancer.md").section(t, "A fixed list on the control planes")
	o := hactl(t, lab.Node("cp-1"), "init", "--control-plane-endpoint", b.endpoint, "--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json")
	if o.code != 0 {
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	result(t, o.stdout, &b.result)
	joinAtOnce(t, lab, b.result, "cp-2", "cp-3")
	network(t, lab)
	if r := b.check(t, check{want: "good", address: b.endpoint, more: []string{among}}); len(r.Backends) != 3 || r.found("single-balancer") {
		t.Errorf("found %+v %+v, want three backends behind three load balancers", r.Backends, r.Warnings)
	}
	holder := b.holder(t)
	if holder != lab.Node("cp-1") {
		t.Fatalf("cp-1 has the highest priority; the address is held by %v", holder)
	}
	g := b.measure(t, func() {
		if err := holder.PowerOff(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Logf("cp-1, which held the address, lost power: clients were cut off for %.1f s", g.Seconds)
	g.check(t)
	eventually(t, 10*time.Second, "another control plane to hold the address", func() (bool, string) {
		return b.holder(t) != nil, fmt.Sprint(b.holder(t))
	})
}
