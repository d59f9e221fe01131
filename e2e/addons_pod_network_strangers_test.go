//go:build linux && e2e && soak

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	publishedNodePort = "30080"
	publishedHostPort = "8088"
)

// TestStrangers has machines of the cluster's own private network tunnel and route packets to its pods.
func TestStrangers(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "strangers", Bare: true, ControlPlanes: 1, Workers: 2}, "single")
	cp, worker, second := f.Node("cp-1"), f.Node("worker-1"), f.Node("worker-2")
	onEach(t, []*nodes.Node{worker}, "ufw allow 22/tcp; ufw --force enable", "ufw")
	onEach(t, []*nodes.Node{second}, "until firewall-cmd --state; do sleep 1; done", "firewalld")
	f.edit(t, "kind: Hosts\n", "kind: Hosts\nopenFirewall: true\n")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	f.change(t, "apply")
	startEcho(t, cp, "cp-1", "worker-1")
	publish(t, cp)
	f.keepsStrangersOut(t, "after the creation")

	admission := "INPUT -s " + f.laptop.Address().String() + " -j ACCEPT"
	must(t, worker, "sh", "-c", "iptables -w -t mangle -I "+admission)
	if !f.reachesPod(t, f.laptop, worker, worker.Address().String()) {
		t.Fatal("no packet arrives without the rule, so the test proves nothing")
	}
	must(t, worker, "sh", "-c", "iptables -w -t mangle -D "+admission)

	routes := "routeToPodsFrom: [" + f.laptop.Address().String() + "]\n"
	f.edit(t, "kind: Hosts\n", "kind: Hosts\n"+routes)
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	f.change(t, "apply", "try network", "routes to pods")
	startEcho(t, cp, "worker-2")
	podsReach(t, cp, "worker-2", "worker-1")
	for _, n := range []*nodes.Node{worker, second} {
		for _, address := range echoAddresses(t, cp, n) {
			if !routesTo(t, f.laptop, n, address) {
				t.Errorf("the file allows the route to %s through %s, but it is closed", address, n.Name())
			}
		}
		if connects(t, f.laptop, n.Address().String(), "10256") {
			t.Errorf("the route has opened the firewall of %s for its own ports", n.Name())
		}
	}

	kubectl(t, cp, "delete", "pod", "on-worker-2", "--now")
	f.edit(t, routes, "")
	f.edit(t, "address: 10.0.0.22}", "address: 10.0.0.22, absent: true}")
	f.change(t, "apply")
	if rules := must(t, second, "iptables-save"); strings.Contains(rules, "HACTL") {
		t.Errorf("the removed host has kept rules:\n%s", rules)
	}
	if f.reachesPod(t, second, worker, worker.Address().String()) {
		t.Error("the removed host still sends into the tunnel")
	}

	must(t, cp, "pkill", "-STOP", "-x", "kube-apiserver")
	must(t, worker, "iptables", "-w", "-t", "mangle", "-F")
	eventually(t, 30*time.Second, "the rules to come back without an API", func() (bool, string) {
		rules := must(t, worker, "iptables", "-w", "-t", "mangle", "-S")
		return strings.Contains(rules, "-A HACTL-NODES -s "+cp.Address().String()) && strings.Contains(rules, "-A HACTL-ROUTES -d"), rules
	})
	fatalIf(t, worker.Shutdown(t.Context()))
	fatalIf(t, worker.Boot(t.Context()))
	must(t, worker, "systemctl", "start", "kubelet")
	if listener := must(t, worker, "ss", "-Huln", "sport = :8472"); listener != "" {
		t.Errorf("after a reboot without an API, and so without flannel's rules, the tunnel is open: %s", listener)
	}
	must(t, cp, "pkill", "-CONT", "-x", "kube-apiserver")
	f.keepsStrangersOut(t, "after a reboot")
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "daemonset/hactl-network-policies", "--timeout=3m")
	f.cluster(t, "status", 0)

	f.joinWithKubeadm(t, second, "10.77.0.150")
	kubectl(t, cp, "delete", "service", "on-worker-2")
	startEcho(t, cp, "worker-2")
	podsReach(t, cp, "worker-2", "worker-1")
	if f.reachesPod(t, f.laptop, second, "10.77.0.150") {
		t.Error("the laptop sends into the tunnel of the node that kubeadm has joined")
	}
}

// joinWithKubeadm brings a removed host back under a second address.
func (f *fleetLab) joinWithKubeadm(t *testing.T, n *nodes.Node, address string) {
	t.Helper()
	artifacts, err := build.Ensure(t.Context(), build.Options{})
	fatalIf(t, err)
	cp := f.Node("cp-1")
	for _, on := range []*nodes.Node{cp, n} {
		fatalIf(t, on.CopyTo(t.Context(), filepath.Join(artifacts.NodeLayer, "usr/bin/kubeadm"), "/usr/bin/kubeadm", 0o755))
	}
	must(t, n, "sh", "-ec", `systemctl stop firewalld; systemctl start containerd; ip address add "$0/24" dev host0
		mkdir -p /etc/hactl-lab/kubelet.conf.d
		echo "KUBELET_EXTRA_ARGS=--node-ip=$0 --config-dir=/etc/hactl-lab/kubelet.conf.d" >/etc/default/kubelet`, address)
	runKubeadm(t, f.Lab, n, strings.Fields(must(t, cp, "kubeadm", "token", "create", "--print-join-command"))[1:]...)
}

// publish gives a pod on worker-1 a NodePort and a host port.
func publish(t *testing.T, cp *nodes.Node) {
	t.Helper()
	const pod = `{"spec": {"nodeName": "worker-1", "terminationGracePeriodSeconds": 1, "containers": [{"name": "published", "image": "` +
		build.EchoImage + `", "ports": [{"containerPort": 8080, "hostPort": ` + publishedHostPort + `}]}]}}`
	kubectl(t, cp, "run", "published", "--image", build.EchoImage, "--labels", "app=published", "--overrides", pod)
	kubectl(t, cp, "create", "service", "nodeport", "published", "--tcp", "8080", "--node-port", publishedNodePort)
}

// keepsStrangersOut tries each way to a pod on worker-1, from the laptop and from the control plane.
func (f *fleetLab) keepsStrangersOut(t *testing.T, when string) {
	t.Helper()
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	podsReach(t, cp, "cp-1", "worker-1")
	for _, published := range []struct {
		node *nodes.Node
		port string
	}{{worker, publishedHostPort}, {worker, publishedNodePort}, {cp, publishedNodePort}} {
		eventually(t, 2*time.Minute, "port "+published.port+" of "+published.node.Name()+" to work "+when, func() (bool, string) {
			return connects(t, f.laptop, published.node.Address().String(), published.port), "no connection"
		})
	}
	for _, address := range echoAddresses(t, cp, worker) {
		if !connects(t, cp, address, "8080") {
			t.Errorf("%s: a process of the control plane does not reach %s", when, address)
		}
		for _, gateway := range []*nodes.Node{cp, worker} {
			if routesTo(t, f.laptop, gateway, address) {
				t.Errorf("%s: the laptop reaches %s through %s", when, address, gateway.Name())
			}
		}
	}
	if f.reachesPod(t, f.laptop, worker, worker.Address().String()) {
		t.Errorf("%s: the laptop sends into the tunnel", when)
	}
}

// echoAddresses returns the addresses of the pod of startEcho on a node, and of its Service.
func echoAddresses(t *testing.T, cp, n *nodes.Node) []string {
	t.Helper()
	return []string{
		kubectl(t, cp, "get", "pod", "on-"+n.Name(), "-o", "jsonpath={.status.podIP}"),
		kubectl(t, cp, "get", "service", "on-"+n.Name(), "-o", "jsonpath={.spec.clusterIP}"),
	}
}

func connects(t *testing.T, from *nodes.Node, address, port string) bool {
	t.Helper()
	return run(t, from, "timeout", "3", "bash", "-c", `</dev/tcp/$0/$1`, address, port).code == 0
}

// routesTo reports whether a machine reaches a pod of startEcho if it has a route through a node.
func routesTo(t *testing.T, from, gateway *nodes.Node, address string) bool {
	t.Helper()
	must(t, from, "ip", "route", "add", address, "via", gateway.Address().String())
	defer must(t, from, "ip", "route", "delete", address)
	return connects(t, from, address, "8080")
}
