//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// publicAddress returns the address, from a range for documentation (RFC 5737), that stands for a node's public one.
func publicAddress(n *nodes.Node) string { return fmt.Sprintf("203.0.113.%d", n.Address().As4()[3]) }

// addPublicInterface gives a node a second interface, also after each boot.
func addPublicInterface(t *testing.T, n *nodes.Node) {
	t.Helper()
	const file = "/etc/hactl-lab/routes"
	commands := "link add public0 link host0 type macvlan mode bridge\n" +
		"address add " + publicAddress(n) + "/24 dev public0\n" +
		"link set public0 up\n"
	fatalIf(t, n.WriteFile(t.Context(), file, []byte(commands), 0o644))
	must(t, n, "ip", "-batch", file)
}

// TestPublicAddress has a machine outside the cluster send VXLAN packets for a pod to both addresses of its node.
func TestPublicAddress(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "public", Bare: true, ControlPlanes: 1, Workers: 1}, "single")
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	for _, n := range f.Nodes() {
		addPublicInterface(t, n)
	}
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	f.change(t, "apply")
	// This leaves only the rule for public addresses between the laptop and the pod.
	setFlannel(t, cp, "VXLAN_SENDERS=nodes,"+f.laptop.Address().String())
	startEcho(t, cp, "cp-1", "worker-1")
	isClosed := func(when string) {
		t.Helper()
		podsReach(t, cp, "cp-1", "worker-1")
		if !f.reachesPod(t, f.laptop, worker, worker.Address().String()) {
			t.Fatalf("%s: no packet arrives through the private address, so the test proves nothing", when)
		}
		if f.reachesPod(t, f.laptop, worker, publicAddress(worker)) {
			t.Fatalf("%s: a packet reaches the pod through the public address", when)
		}
		f.cluster(t, "check", 0)
	}
	isClosed("after the creation")

	fatalIf(t, worker.Shutdown(t.Context()))
	fatalIf(t, worker.Boot(t.Context()))
	podsReach(t, cp, "cp-1", "worker-1")
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "daemonset/hactl-flannel", "--timeout=3m")
	isClosed("after a reboot")

	must(t, worker, "pkill", "-STOP", "-f", "^/bin/sh /etc/kube-flannel/start.sh") // or it would restore the rule
	must(t, worker, "iptables", "-w", "-t", "mangle", "-F")
	if !f.reachesPod(t, f.laptop, worker, publicAddress(worker)) {
		t.Fatal("no packet arrives without the rule, so the test proves nothing")
	}
	f.cluster(t, "status", 1, "flannel's port", publicAddress(worker))
	f.cluster(t, "repair --yes", 0, "Repaired.")
	isClosed("after a repair")

	// This is how the DaemonSet of an earlier release looks.
	setFlannel(t, cp, "CLOSE_PUBLIC_VXLAN-", "VXLAN_SENDERS-", "ROUTES_FROM-")
	onEach(t, []*nodes.Node{cp, worker}, "iptables -w -t mangle -F")
	f.cluster(t, "status", 0, "any machine can send into flannel's tunnel", "routeToPodsFrom")
	f.change(t, "apply", "drops 8472/udp", "admits only the nodes")
	eventually(t, time.Minute, "the worker to have heard its peer", func() (bool, string) {
		rules := must(t, worker, "iptables", "-w", "-t", "mangle", "-S")
		return strings.Contains(rules, "-A HACTL-NODES -j DROP") && !strings.Contains(rules, "HACTL-ROUTES -d"), rules
	})
	podsReach(t, cp, "cp-1", "worker-1")
	for _, address := range []string{worker.Address().String(), publicAddress(worker)} {
		if f.reachesPod(t, f.laptop, worker, address) {
			t.Errorf("after an update, a packet reaches the pod through %s", address)
		}
	}

	must(t, worker, "hactl", "reset", "--force")
	if rules := must(t, worker, "iptables-save"); strings.Contains(rules, "8472") || strings.Contains(rules, "HACTL") {
		t.Errorf("reset has left the rule:\n%s", rules)
	}
}

// setFlannel changes the variables of flannel's pods, and waits for the new pods.
func setFlannel(t *testing.T, cp *nodes.Node, variables ...string) {
	t.Helper()
	kubectl(t, cp, append([]string{"-n", "kube-system", "set", "env", "daemonset/hactl-flannel"}, variables...)...)
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "daemonset/hactl-flannel", "--timeout=3m")
}

// reachesPod reports whether the pod of startEcho on a node gets a datagram that a machine tunnels to an address.
func (f *fleetLab) reachesPod(t *testing.T, sender, n *nodes.Node, through string) bool {
	t.Helper()
	pod := "on-" + n.Name()
	pid := must(t, n, "sh", "-c", `for p in $(pgrep -x echo); do grep -qzx "HOSTNAME=$0" /proc/$p/environ && echo $p; done; true`, pod)
	var listener net.PacketConn
	var err error
	entered := n.InNetworkOf(pid, func() { listener, err = net.ListenPacket("udp4", ":9999") })
	fatalIf(t, errors.Join(entered, err))
	defer listener.Close()

	// The source is an unused address among those of cp-1's pods, to which the node has a route.
	const send = `ip link add tunnel type vxlan id 1 remote "$0" dstport 8472
		trap 'ip link delete tunnel' EXIT
		ip address add "${1%.*}.250/32" dev tunnel
		ip link set tunnel up
		ip route add "$2" dev tunnel
		ip neighbor add "$2" lladdr "$3" dev tunnel
		for _ in 1 2 3 4 5; do echo hello >"/dev/udp/$2/9999"; sleep 0.2; done`
	addressOf := func(pod string) string {
		return kubectl(t, f.Node("cp-1"), "get", "pod", pod, "-o", "jsonpath={.status.podIP}")
	}
	mac := must(t, n, "cat", "/sys/class/net/flannel.1/address")
	must(t, sender, "bash", "-ec", send, through, addressOf("on-cp-1"), addressOf(pod), mac)

	fatalIf(t, listener.SetReadDeadline(time.Now().Add(3*time.Second)))
	_, _, err = listener.ReadFrom(make([]byte, 16))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		fatalIf(t, err)
	}
	return err == nil
}
