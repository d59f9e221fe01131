//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// newConfig has settings of all kinds that a running cluster can change. The first two lines
// restart etcd and the API server.
const newConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
%sscheduler: {extraArgs: [{name: v, value: "1"}]}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
maxPods: 99
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
iptables: {syncPeriod: 40s}
`

// TestReconfigure changes the configuration and the endpoint of a cluster while clients use
// it. The subtests run in order.
func TestReconfigure(t *testing.T) {
	lab, r := balancedFrom(t, nodes.Options{Name: "reconfigure", Workers: 1, LoadBalancers: 2}, "")
	mustJoin(t, lab.Node("worker-1"), r)
	c := &reconfigured{lab: lab, cp: lab.Node("cp-1")}
	for _, step := range []struct {
		name string
		test func(*testing.T)
	}{{"Apply", c.apply}, {"Refused", c.refused}, {"Endpoint", c.endpoint}, {"Kubeadm", c.kubeadm}} {
		if !t.Run(step.name, step.test) {
			return
		}
	}
}

type reconfigured struct {
	lab *nodes.Lab
	cp  *nodes.Node
}

// others are the nodes that follow, control planes first.
func (c *reconfigured) others() []*nodes.Node {
	return []*nodes.Node{c.lab.Node("cp-2"), c.lab.Node("cp-3"), c.lab.Node("worker-1")}
}

func (c *reconfigured) refresh(t *testing.T, list ...*nodes.Node) {
	t.Helper()
	for _, n := range list {
		o := mustHactl(t, n, "node", "refresh")
		t.Logf("%s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
	}
}

// advice checks whether status lists nodes that have to follow.
func (c *reconfigured) advice(t *testing.T, want bool) {
	t.Helper()
	if o := hactl(t, c.cp, "status"); strings.Contains(o.stdout, "hactl node refresh") != want {
		t.Errorf("nodes have to follow: %v, but status says\n%s", want, o.stdout)
	}
}

func (c *reconfigured) apply(t *testing.T) {
	large := ""
	if soak() { // each restart takes 45 s, until the new API server has proved to work
		large = "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\netcd: {local: {extraArgs: [{name: max-txn-ops, value: \"256\"}]}}\n"
	}
	if err := c.cp.WriteFile(t.Context(), "/root/new.yaml", fmt.Appendf(nil, newConfig, large), 0o600); err != nil {
		t.Fatal(err)
	}
	moves := 0
	if large != "" {
		moves = 4
	}
	underLoad(t, c.lab, "new configuration", moves, func() {
		o := mustHactl(t, c.cp, "apply", "--config", "/root/new.yaml")
		t.Logf("cp-1 took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
		c.advice(t, true)
		c.refresh(t, c.others()[:2]...)
		// A node that renews its certificates by itself follows by itself.
		must(t, c.others()[2], "hactl", "certs", "auto", "enable")
		must(t, c.others()[2], "systemctl", "start", "hactl-certs")
	})
	c.advice(t, false)
	for _, n := range append(c.others(), c.cp) {
		must(t, n, "grep", "maxPods: 99", "/var/lib/kubelet/config.yaml")
		if n.Name() != "worker-1" {
			must(t, n, "grep", "-e", "--v=1", "/etc/kubernetes/manifests/kube-scheduler.yaml")
		}
		mustNotDiffer(t, n)
	}
	kubectl(t, c.cp, "-n", "kube-system", "rollout", "status", "--timeout=1m", "daemonset/kube-proxy")
	eventually(t, time.Minute, "kube-proxy to have started again", func() (bool, string) {
		log := kubectl(t, c.cp, "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-proxy", "-o", "jsonpath={.items[*].metadata.annotations}")
		return strings.Count(log, "restartedAt") == 4, log
	})
	if o := mustHactl(t, c.cp, "apply", "--config", "/root/new.yaml", "-o", "json"); strings.Contains(o.stdout, `"setting"`) {
		t.Errorf("the same file changes something again:\n%s", o.stdout)
	}
}

// refused checks that nothing changes if a setting cannot, or if that would undo a change by
// hand.
func (c *reconfigured) refused(t *testing.T) {
	before := manifests(t, c.cp)
	for text, says := range map[string]string{
		"networking: {podSubnet: " + podCIDR + ", serviceSubnet: 10.99.0.0/16}": "ServiceCIDR",
		"controlPlaneEndpoint: other.example.com":                               "hactl endpoint set",
	} {
		file := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" + text + "\n"
		if err := c.cp.WriteFile(t.Context(), "/root/bad.yaml", []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if o := hactl(t, c.cp, "apply", "--config", "/root/bad.yaml"); o.code != 2 || !strings.Contains(o.stderr, says) {
			t.Errorf("%s: exit code %d\n%s", text, o.code, o.stderr)
		}
	}
	const conf = "/var/lib/kubelet/config.yaml"
	must(t, c.cp, "sh", "-c", "cp "+conf+" /root && echo 'podPidsLimit: 4000' >> "+conf)
	if err := c.cp.WriteFile(t.Context(), "/root/more.yaml", []byte(strings.Replace(fmt.Sprintf(newConfig, ""), "99", "98", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if o := hactl(t, c.cp, "apply", "--config", "/root/more.yaml"); o.code != 5 || !strings.Contains(o.stderr, conf) {
		t.Errorf("with a change by hand: exit code %d\n%s", o.code, o.stderr)
	}
	must(t, c.cp, "cp", "/root/config.yaml", conf)
	if after := manifests(t, c.cp); after != before {
		t.Errorf("a refused change changed something:\n%s\n%s", before, after)
	}
}

// endpoint moves all clients to another load balancer. Those at the old and at the new address
// must not notice it.
func (c *reconfigured) endpoint(t *testing.T) {
	lb := c.lab.Node("lb-2")
	address := lb.Address().String() + ":6443"
	flags := []string{"lb", "install", "haproxy", "--force", "--endpoint", address}
	for _, n := range append([]*nodes.Node{c.cp}, c.others()[:2]...) {
		flags = append(flags, fmt.Sprintf("--server=%s=%s:6443", n.Name(), n.Address()))
	}
	mustHactl(t, lb, flags...)
	set := append([]string{"endpoint", "set"}, address)
	underLoad(t, c.lab, "new name in all certificates", 0, func() {
		if o := hactl(t, c.cp, set...); o.code != 1 || !strings.Contains(o.stdout, "cp-2, cp-3") {
			t.Errorf("the first step: exit code %d\n%s%s", o.code, o.stderr, o.stdout)
		}
		c.refresh(t, c.others()[:2]...)
	})
	underLoad(t, c.lab, "clients at the old endpoint", 0, func() {
		underLoadAt(t, c.lab, address, "clients at the new endpoint", 0, func() {
			o := mustHactl(t, c.cp, set...)
			t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
			c.advice(t, true)
			if o := hactl(t, c.cp, append(set, "--forget-old")...); o.code != 5 || !strings.Contains(o.stderr, "worker-1") {
				t.Errorf("the old endpoint is forgotten too early: exit code %d\n%s", o.code, o.stderr)
			}
			c.refresh(t, c.others()...)
		})
	})
	c.advice(t, false)
	// Nobody in the cluster needs the old load balancer any more.
	if err := c.lab.Node("lb-1").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	must(t, c.others()[2], "grep", "server: https://"+address, "/etc/kubernetes/kubelet.conf")
	eventually(t, 2*time.Minute, "kube-proxy to use the new endpoint on each node", func() (bool, string) {
		log := kubectl(t, c.cp, "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-proxy", "-o", `jsonpath={range .items[*]}{.metadata.creationTimestamp} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}`)
		used := must(t, c.others()[2], "sh", "-c", "cat /var/lib/kubelet/pods/*/volumes/kubernetes.io~configmap/kube-proxy/kubeconfig.conf")
		return strings.Count(log, "True") == 4 && strings.Contains(used, address), log + used
	})
	mustHactl(t, c.cp, append(set, "--forget-old")...)
	names := must(t, c.cp, "openssl", "x509", "-in", "/etc/kubernetes/pki/apiserver.crt", "-noout", "-ext", "subjectAltName")
	if old := c.lab.Node("lb-1").Address().String(); strings.Contains(names, old) || !strings.Contains(names, lb.Address().String()) {
		t.Errorf("the certificate has the names %s", names)
	}
	c.refresh(t, c.others()...)
	if err := c.lab.Node("lb-1").Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// kubeadm checks that kubeadm works with the cluster as it is now.
func (c *reconfigured) kubeadm(t *testing.T) {
	must(t, c.cp, "kubeadm", "certs", "check-expiration")
	o := run(t, c.cp, "kubeadm", "upgrade", "plan", c.lab.Versions().Kubernetes, "-o", "json")
	if o.code != 0 || strings.TrimSpace(o.stdout) != "" {
		t.Errorf("kubeadm finds something to upgrade: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	wipe(t, c.lab, c.others()[2])
	kubectl(t, c.cp, "delete", "node", "worker-1")
	join := strings.Fields(must(t, c.cp, "kubeadm", "token", "create", "--print-join-command"))
	runKubeadm(t, c.lab, c.others()[2], join[1:]...)
	network(t, c.lab)
	healthyStatus(t, c.cp)
}

// TestSingleToHA gives a cluster of one node its first endpoint, so that others can join.
func TestSingleToHA(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "singletoha", ControlPlanes: 3, Workers: 1, LoadBalancers: 1})
	p := openPage(t, lab, "configuration.md")
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	var r initResult
	result(t, mustHactl(t, cp, "init", "--pod-network-cidr", podCIDR, "--upload-certs", "-o", "json").stdout, &r)
	network(t, lab)
	mustJoin(t, worker, r)
	p.section(t, "From one control plane to three")
	command := strings.Fields(must(t, cp, "hactl", "token", "create", "--control-plane"))
	for _, name := range []string{"cp-2", "cp-3"} {
		o := run(t, lab.Node(name), command...)
		if o.code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", name, o.code, o.stdout, o.stderr)
		}
	}
	mustHactl(t, worker, "node", "refresh")
	must(t, worker, "grep", "server: https://"+lab.Endpoint(), "/etc/kubernetes/kubelet.conf")
	if err := cp.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the cluster to work without its first node", func() (bool, string) {
		o := run(t, lab.Node("cp-2"), "sh", "-c", admin+" kubectl get node worker-1 -o jsonpath='{.status.conditions[?(@.type==\"Ready\")].status}'")
		return o.stdout == "True", o.stdout + o.stderr
	})
}
