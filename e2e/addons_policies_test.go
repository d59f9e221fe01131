//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const denyIngress = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: %s},
  spec: {podSelector: {}, policyTypes: [Ingress]}}`

// policyLab has the pod vault/database on its worker, and beside it the pod near. The pod far is on the control plane.
type policyLab struct {
	*fleetLab
	cp, worker *nodes.Node
}

func startPolicyLab(t *testing.T, name string) policyLab {
	t.Helper()
	f := startFleet(t, nodes.Options{Name: name, Bare: true, ControlPlanes: 1, Workers: 1}, "single")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	l := policyLab{f, f.Node("cp-1"), f.Node("worker-1")}
	makeFrugal(t, l.cp)
	makeFrugal(t, l.worker)
	return l
}

func (l policyLab) create(t *testing.T, manifest string) {
	t.Helper()
	must(t, l.cp, "env", admin, "sh", "-c", `printf '%s\n' "$0" | kubectl apply -f -`, manifest)
}

func echoPod(namespace, name, node string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %[2]s, namespace: %[1]s, labels: {app: %[2]s}},
  spec: {nodeName: %[3]s, terminationGracePeriodSeconds: 1, automountServiceAccountToken: false, containers: [{name: echo, image: %[4]q}]}}`,
		namespace, name, node, build.EchoImage)
}

func (l policyLab) startPods(t *testing.T) {
	t.Helper()
	kubectl(t, l.cp, "create", "namespace", "vault")
	kubectl(t, l.cp, "-n", "vault", "wait", "--for=create", "serviceaccount/default", "--timeout=1m")
	l.create(t, echoPod("vault", "database", "worker-1"))
	l.create(t, echoPod("default", "near", "worker-1"))
	l.create(t, echoPod("default", "far", "cp-1"))
	kubectl(t, l.cp, "-n", "vault", "wait", "--for=condition=Ready", "pod/database", "--timeout=3m")
	kubectl(t, l.cp, "wait", "--for=condition=Ready", "pod/near", "pod/far", "--timeout=3m")
}

// runningPod is an echo pod as its node shows it, so that a test needs no API.
type runningPod struct {
	node      *nodes.Node
	pid       string
	addresses []string
}

// findPod returns a pod without a process if it does not run.
func findPod(t *testing.T, n *nodes.Node, name string) runningPod {
	t.Helper()
	const script = `for p in $(pgrep -x echo); do grep -qszx "HOSTNAME=$0" /proc/$p/environ || continue
		echo $p; nsenter -t $p -n ip -o address show dev eth0 scope global | awk '{ sub("/.*", "", $4); print $4 }'; done; true`
	words := strings.Fields(must(t, n, "sh", "-c", script, name))
	if len(words) < 2 {
		return runningPod{}
	}
	return runningPod{node: n, pid: words[0], addresses: words[1:]}
}

func (p runningPod) connects(t *testing.T, address string, limit time.Duration) (connected bool) {
	t.Helper()
	fatalIf(t, p.node.InNetworkOf(p.pid, func() { connected = dials(address, limit) }))
	return connected
}

func dials(address string, limit time.Duration) bool {
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(address, "8080"), limit)
	return err == nil && conn.Close() == nil
}

// vaultIs waits until the database is open or closed to both other pods, in each IP family, while they reach each other.
func (l policyLab) vaultIs(t *testing.T, want, when string) {
	t.Helper()
	eventually(t, 2*time.Minute, "the database to be "+want+" "+when, func() (bool, string) {
		database := findPod(t, l.worker, "database")
		near := findPod(t, l.worker, "near")
		far := findPod(t, l.cp, "far")
		if database.pid == "" || near.pid == "" || far.pid == "" {
			return false, "a pod does not run"
		}
		for _, address := range near.addresses {
			if !far.connects(t, address, 2*time.Second) {
				return false, "far does not reach near at " + address
			}
		}
		for _, address := range database.addresses {
			for _, from := range []runningPod{near, far} {
				if from.connects(t, address, 2*time.Second) != (want == "open") {
					return false, "not at " + address + " from " + from.node.Name()
				}
			}
		}
		return true, ""
	})
}

func (l policyLab) hasNoRules(t *testing.T, when string, on ...*nodes.Node) {
	t.Helper()
	for _, n := range on {
		rules := must(t, n, "sh", "-c", "iptables-save -t filter; ip6tables-save -t filter")
		if strings.Contains(rules, "KUBE-ROUTER") || strings.Contains(rules, "KUBE-NWPLCY") || strings.Contains(rules, "KUBE-POD-FW") {
			t.Errorf("%s has rules %s:\n%s", n.Name(), when, rules)
		}
	}
}

// TestPoliciesHold has a new cluster lose its API, its controller and its power.
func TestPoliciesHold(t *testing.T) {
	l := startPolicyLab(t, "policies")
	l.change(t, "apply", "policy controller")
	l.startPods(t)
	l.vaultIs(t, "open", "without a policy")
	l.create(t, fmt.Sprintf(denyIngress, "vault"))
	l.vaultIs(t, "closed", "with a policy")
	l.cluster(t, "check", 0, "a NetworkPolicy closes a path")
	var fromHost bool
	near := findPod(t, l.worker, "near")
	fatalIf(t, l.cp.InNetwork(func() { fromHost = dials(near.addresses[0], 5*time.Second) }))
	if !fromHost {
		t.Error("a process of cp-1 does not reach a pod on worker-1")
	}

	const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	must(t, l.cp, "mv", manifest, "/root/")
	eventually(t, 2*time.Minute, "the API server to end", func() (bool, string) {
		return run(t, l.cp, "pgrep", "-x", "kube-apiserver").code != 0, ""
	})
	l.vaultIs(t, "closed", "without an API")
	must(t, l.worker, "sh", "-c", "crictl stop -t 0 $(crictl ps -q --name kube-router)")
	l.vaultIs(t, "closed", "without an API and a controller")
	must(t, l.cp, "mv", "/root/kube-apiserver.yaml", manifest)
	eventually(t, 5*time.Minute, "the API server to return", func() (bool, string) {
		o := run(t, l.cp, "env", admin, "kubectl", "get", "--raw", "/readyz")
		return o.code == 0, o.stderr
	})

	fatalIf(t, l.worker.PowerOff(t.Context()))
	fatalIf(t, l.worker.Boot(t.Context()))
	t.Logf("after a power cut, the database was open for %.1f s", l.openTime(t, "database").Seconds())
	l.vaultIs(t, "closed", "after a power cut")
	kubectl(t, l.cp, "-n", "kube-system", "rollout", "status", "daemonset/hactl-network-policies", "--timeout=3m")
	l.cluster(t, "check", 0, "a NetworkPolicy closes a path")

	// No pod of the DaemonSet runs on the worker, and a reload of the firewall has removed the rules.
	kubectl(t, l.cp, "-n", "kube-system", "patch", "daemonset", "hactl-network-policies", "-p",
		`{"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": "cp-1"}}}}}`)
	kubectl(t, l.cp, "-n", "kube-system", "wait", "--for=delete", "pod", "-l", "k8s-app=hactl-network-policies",
		"--field-selector=spec.nodeName=worker-1", "--timeout=1m")
	must(t, l.worker, "sh", "-c", "for chain in INPUT FORWARD OUTPUT; do iptables -w -F KUBE-ROUTER-$chain; done")
	l.cluster(t, "check --timeout 15s", 1, "do not protect the pods on worker-1")
	eventually(t, 2*time.Minute, "status to name the worker", func() (bool, string) {
		o := hactl(t, l.cp, "status")
		return o.code == 1 && strings.Contains(o.stdout, "do not protect the pods on worker-1"), o.stdout
	})

	must(t, l.worker, "hactl", "reset", "--force")
	l.hasNoRules(t, "after a reset", l.worker)
}

// openTime waits for a pod on the worker, and returns how long after the start of its process the pod near last reached it.
func (l policyLab) openTime(t *testing.T, name string) time.Duration {
	t.Helper()
	var pod, near runningPod
	var started time.Time
	eventually(t, 5*time.Minute, name+" to run", func() (bool, string) {
		pod = findPod(t, l.worker, name)
		started = time.Now()
		return pod.pid != "", ""
	})
	eventually(t, 5*time.Minute, "near to run", func() (bool, string) {
		near = findPod(t, l.worker, "near")
		return near.pid != "", ""
	})
	last := started
	for time.Since(last) < 5*time.Second && time.Since(started) < 2*time.Minute {
		if near.connects(t, pod.addresses[0], 200*time.Millisecond) {
			last = time.Now()
		}
		time.Sleep(50 * time.Millisecond)
	}
	return last.Sub(started)
}

// TestPoliciesAreChosen takes a cluster without the controller through each choice.
func TestPoliciesAreChosen(t *testing.T) {
	l := startPolicyLab(t, "policies-chosen")
	l.change(t, "apply")
	mustHactl(t, l.cp, "node", "network-policies", "unset") // this leaves what an earlier release has made
	l.hasNoRules(t, "without the controller", l.cp, l.worker)
	l.startPods(t)
	l.create(t, fmt.Sprintf(denyIngress, "vault"))
	l.cluster(t, "apply --yes", 0, "Nothing to do")
	l.cluster(t, "status", 1, "vault/deny", "networkPolicies")
	l.vaultIs(t, "open", "without the controller")

	choose := func(lines string) *fleetLab { return l.with(t, "podNetwork: flannel", "podNetwork: flannel\n"+lines) }
	l.create(t, fmt.Sprintf(denyIngress, "kube-system"))
	choose("networkPolicies: true").cluster(t, "apply --yes", 1, "removed again", "kube-system/deny")
	l.hasNoRules(t, "after a failed check", l.cp, l.worker)
	kubectl(t, l.cp, "-n", "kube-system", "delete", "networkpolicy", "deny")
	if o := hactl(t, l.cp, "node", "network-policies", "on", "--kube-router-version", "v2.12.99"); !strings.Contains(o.stderr, "cannot get the image") {
		t.Errorf("with an image that does not exist: exit code %d:\n%s%s", o.code, o.stdout, o.stderr)
	}
	l.vaultIs(t, "open", "after two failures")
	l.cluster(t, "snapshot save open --recipients-file .ssh/id_ed25519.pub", 0)

	choose("networkPolicies: true").change(t, "apply", "ahead of the hosts' own filter rules")
	l.vaultIs(t, "closed", "with networkPolicies: true")
	l.cluster(t, "status", 0)
	mustHactl(t, l.cp, "node", "update", "kube-router="+build.OtherRouter)
	kubectl(t, l.cp, "-n", "kube-system", "delete", "daemonset", "hactl-network-policies")
	l.cluster(t, "repair --yes", 0, "Repaired.")

	const restore = "recover --identity .ssh/id_ed25519 --allow-data-loss --snapshot "
	l.cluster(t, "snapshot save closed --recipients-file .ssh/id_ed25519.pub", 0)
	l.change(t, restore+"open")
	l.hasNoRules(t, "after the restore of a snapshot without the controller", l.cp, l.worker)
	l.vaultIs(t, "open", "after that restore")
	l.change(t, restore+"closed")
	l.vaultIs(t, "closed", "after the restore of a snapshot with the controller")

	off := choose("networkPolicies: false")
	off.change(t, "apply")
	l.hasNoRules(t, "with networkPolicies: false", l.cp, l.worker)
	l.vaultIs(t, "open", "with networkPolicies: false")
	off.cluster(t, "status", 0, "vault/deny")
	l.cluster(t, "apply --yes", 0, "Nothing to do")
}

// TestPoliciesWithDualStack also has kube-proxy in its nftables mode. The file names no IPv6 address of a host.
func TestPoliciesWithDualStack(t *testing.T) {
	l := startPolicyLab(t, "policies-dual")
	for _, n := range []*nodes.Node{l.cp, l.worker} {
		must(t, n, "sh", "-ec", "ip address replace $0/64 dev host0 nodad; ip -6 route replace default via fd77::1", n.Address6().String())
	}
	l.edit(t, "kind: ClusterConfiguration\n", "kind: ClusterConfiguration\n"+
		`networking: {podSubnet: "10.244.0.0/16,fd00:10:244::/56", serviceSubnet: "10.96.0.0/16,fd00:10:96::/112"}`+"\n")
	l.file = "{apiVersion: kubeproxy.config.k8s.io/v1alpha1, kind: KubeProxyConfiguration, mode: nftables}\n---\n" + l.file
	l.change(t, "apply", "policy controller")
	must(t, l.worker, "nft", "list", "table", "ip6", "kube-proxy")
	l.startPods(t)
	if addresses := findPod(t, l.worker, "database").addresses; len(addresses) != 2 {
		t.Fatalf("the pod has the addresses %s, want two", addresses)
	}
	kubectl(t, l.cp, "-n", "vault", "expose", "pod", "database", "--port=8080")
	service := kubectl(t, l.cp, "-n", "vault", "get", "service", "database", "-o", "jsonpath={.spec.clusterIP}")
	far := findPod(t, l.cp, "far")
	l.vaultIs(t, "open", "without a policy")
	eventually(t, time.Minute, "the Service to answer", func() (bool, string) { return far.connects(t, service, time.Second), "" })
	l.create(t, fmt.Sprintf(denyIngress, "vault"))
	l.vaultIs(t, "closed", "with a policy")
	if far.connects(t, service, 2*time.Second) {
		t.Error("the database answers through its Service")
	}
	l.cluster(t, "apply --yes", 0, "Nothing to do")
	l.cluster(t, "status", 0)
	l.with(t, "podNetwork: flannel", "podNetwork: flannel\nnetworkPolicies: false").change(t, "apply")
	l.hasNoRules(t, "with networkPolicies: false", l.cp, l.worker)
}
