//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// twoInterfaces puts the default route on another interface, with the same address on all machines,
// as Vagrant does, and lets the host name resolve to the loopback, as Debian's installer does.
const twoInterfaces = `ip link add nat0 type veth peer name nat1
ip address add 10.0.2.15/24 dev nat0
ip link set nat0 up; ip link set nat1 up
ip route replace default via 10.0.2.2 dev nat0
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$(hostname)" >/etc/hosts`

// TestOrdinaryMachines has cluster apply refuse what it cannot mend, before there is a cluster. Then it
// mends firewalld and Debian's own containerd.
func TestOrdinaryMachines(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "ordinary", Bare: true, ControlPlanes: 1, Workers: 1}, "single")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	hosts := []*nodes.Node{cp, worker}
	onEach(t, hosts, "", "iptables", "containerd")
	const dropAll = `iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
		for port in 22 6443 2379:2380 10250; do iptables -A INPUT -p tcp --dport $port -j ACCEPT; done; iptables -P INPUT DROP`
	for _, c := range []struct {
		name, harm, mend string
		code             int
		want             []string
	}{
		{"Firewall", dropAll, "iptables -P INPUT ACCEPT; iptables -F", 3, []string{"8472/udp from cp-1 to worker-1", "does not allow in INPUT"}},
		{"MTU", "iptables -A INPUT -p icmp -m length --length 1400:65535 -j DROP", "iptables -F", 3, []string{"full-size packets from"}},
		{"Resolver", "cp /etc/resolv.conf /root; echo nameserver 127.0.0.1 >/etc/resolv.conf", "cat /root/resolv.conf >/etc/resolv.conf", 3, []string{"/etc/resolv.conf has the line"}},
		{"Proxy", "printf 'https_proxy=http://127.0.0.1:3128\nno_proxy=localhost\n' >/etc/environment", ": >/etc/environment", 3, []string{"no_proxy=localhost,10.77.0.0/24,10.244.0.0/16"}},
		{"EditedRuntime", "echo '# ours' >>/etc/containerd/config.toml", "sed -i '$d' /etc/containerd/config.toml", 3, []string{`bin_dir = "/opt/cni/bin"`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			onEach(t, hosts, c.harm)
			defer onEach(t, hosts, c.mend)
			f.cluster(t, "apply --yes", c.code, c.want...)
			onEach(t, hosts, "test ! -e /etc/kubernetes/pki/ca.crt")
		})
	}
	t.Run("PodSubnet", func(t *testing.T) {
		overlapping := *f
		overlapping.edit(t, "kind: ClusterConfiguration\n", "kind: ClusterConfiguration\nnetworking: {podSubnet: 10.77.0.0/16}\n")
		overlapping.cluster(t, "apply --yes", 2, "overlaps the hosts' network")
	})
	t.Run("VirtualAddressTaken", func(t *testing.T) {
		taken := *f
		taken.edit(t, "kind: ClusterConfiguration\n", "kind: ClusterConfiguration\ncontrolPlaneEndpoint: "+f.laptop.Address().String()+":8443\n")
		taken.file += "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nloadBalancer: {virtualIP: " + f.laptop.Address().String() + "/24}\n"
		taken.cluster(t, "apply --yes", 3, "is not free")
	})
	onEach(t, hosts, "until firewall-cmd --state; do sleep 1; done", "firewalld")
	f.cluster(t, "apply --yes", 3, "10250/tcp from cp-1 to worker-1", "openFirewall: true")
	f.edit(t, "kind: Hosts\n", "kind: Hosts\nopenFirewall: true\n")
	f.change(t, "apply", "pods reach pods on other nodes")
	f.cluster(t, "apply", 0, "Nothing to do.")
	if got := must(t, worker, "firewall-cmd", "--permanent", "--zone=public", "--list-ports"); got != "10250/tcp 8472/udp" {
		t.Errorf("the worker has opened %q", got)
	}
	onEach(t, hosts, "test ! -e /usr/local/bin/containerd; grep -q /usr/lib/cni /etc/containerd/config.toml.before-hactl")
	startEcho(t, cp, "cp-1", "worker-1")
	podsReach(t, cp, "worker-1", "cp-1")
	t.Run("Status", func(t *testing.T) { statusSeesPods(t, cp, worker) })
}

// statusSeesPods lets CoreDNS crash, and a pod get no sandbox.
func statusSeesPods(t *testing.T, cp, worker *nodes.Node) {
	must(t, worker, "mv", "/opt/cni/bin/host-local", "/root")
	kubectl(t, cp, "run", "stuck", "--image", "unused", "--overrides", `{"spec": {"nodeName": "worker-1"}}`)
	kubectl(t, cp, "-n", "kube-system", "patch", "configmap", "coredns", "-p", `{"data": {"Corefile": ".:53 {\n nonsense\n}"}}`)
	kubectl(t, cp, "-n", "kube-system", "patch", "deployment", "coredns", "-p", `{"spec": {"template": {"spec": {"nodeName": "cp-1"}}}}`)
	eventually(t, 2*time.Minute, "status to report both", func() (bool, string) {
		o := hactl(t, cp, "status")
		return o.code == 1 && strings.Contains(o.stdout, "the pods of cluster DNS fail on cp-1") && strings.Contains(o.stdout, "pods do not start on worker-1"), o.stdout
	})
}

// hardDebian gives Debian 13 machines two interfaces and ufw, with only SSH open.
func hardDebian(t *testing.T, hosts []*nodes.Node) {
	t.Helper()
	onEach(t, hosts, "ufw allow 22/tcp; ufw --force enable\n"+twoInterfaces, "ufw")
}

// worksForUsers judges without hactl.
func worksForUsers(t *testing.T, lab *nodes.Lab) {
	t.Helper()
	cp := lab.Node("cp-1")
	const want = "10.77.0.21 10.77.0.22 10.77.0.23 10.77.0.101"
	if got := kubectl(t, cp, "get", "nodes", "-o", `jsonpath={.items[*].status.addresses[?(@.type=="InternalIP")].address}`); got != want {
		t.Errorf("the nodes have the addresses %s, want %s", got, want)
	}
	startEcho(t, cp, "cp-2", "worker-1")
	podsReach(t, cp, "worker-1", "cp-2")
	podsReach(t, cp, "cp-2", "worker-1")
	holders := 0
	for _, n := range lab.Nodes() {
		holders += strings.Count(must(t, n, "ip", "-o", "address"), " "+nodes.SpareAddress.String()+"/")
	}
	if holders != 1 {
		t.Errorf("%d hosts hold the virtual address", holders)
	}
}

// TestDebian13FromFile runs the README's command for stacked.yaml.
func TestDebian13FromFile(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "trixie-file", Bare: true, Debian: 13, ControlPlanes: 3, Workers: 1}, "stacked")
	hardDebian(t, []*nodes.Node{f.Node("cp-1"), f.Node("cp-2"), f.Node("cp-3"), f.Node("worker-1")})
	f.change(t, "apply", "pods reach pods on other nodes")
	f.cluster(t, "apply", 0, "Nothing to do.")
	worksForUsers(t, f.Lab)
}

// TestDebian13ByHand runs the README's commands for each node.
func TestDebian13ByHand(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "trixie-nodes", Bare: true, Debian: 13, ControlPlanes: 3, Workers: 1})
	hardDebian(t, lab.Nodes())
	borrowPage(t, lab, "../README.md", "TestBareMachines").section(t, "Run")
	worksForUsers(t, lab)
}
