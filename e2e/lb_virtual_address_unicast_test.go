//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestHighAvailabilityUnicast creates such a cluster with flags, unicast and a name as
// the endpoint. The peers of each control plane must follow every join and reset.
func TestHighAvailabilityUnicast(t *testing.T) {
	lab := start(t, nodes.Options{Name: "haunicast", ControlPlanes: 3, Workers: 1})
	h := &highAvailability{balancers: balancers{
		lab: lab, cp: lab.Node("worker-1"), hosts: []*nodes.Node{lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3")},
		vip: nodes.SpareAddress.String(), endpoint: withBalancerPort("api.example.com"),
	}}
	for _, n := range lab.Nodes() {
		must(t, n, "sh", "-c", "echo '"+h.vip+" api.example.com' >> /etc/hosts")
	}
	o := hactl(t, lab.Node("cp-1"), "init", "--control-plane-endpoint", h.endpoint, "--virtual-ip", h.vip, "--virtual-ip-unicast",
		"--virtual-router-id", "77", "--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json")
	if o.code != 0 {
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	result(t, o.stdout, &h.result)
	joinAtOnce(t, lab, h.result, "cp-2", "cp-3")
	network(t, lab)
	h.waitServers(t, "cp-1", "cp-2", "cp-3")
	for i, n := range h.hosts {
		var want []string
		for k, other := range h.hosts {
			if k != i {
				want = append(want, other.Address().String())
			}
		}
		got := must(t, n, "sed", "-n", "/unicast_peer/,/}/p", "/etc/keepalived/keepalived.conf")
		for _, peer := range want {
			if !strings.Contains(got, peer) {
				t.Errorf("%s does not have the peer %s:\n%s", n.Name(), peer, got)
			}
		}
	}
	h.waitSingleHolder(t)
	n := h.holder(t)
	g := h.measure(t, func() {
		if err := n.PowerOff(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Logf("%s off: cut off for %.1f s, then %s had the address", n.Name(), g.Seconds, nodeName(h.holder(t)))
	g.check(t)
}
