//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	changedPort    = 17443
	applyUnchecked = "apply --skip-check"
)

// portChange is a lab whose endpoint gets another port.
type portChange struct {
	*fleetLab
	balancers []string
	old, next config.HostPort
}

// TestPortChange changes the port of a virtual address on the control planes, with a kill in each step.
func TestPortChange(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "port", ControlPlanes: 3, Workers: 1}, "stacked")
	c := beginPortChange(t, f, config.BalancerPort, "cp-1", "cp-2", "cp-3")
	c.failsNothing(t, c.old, func() {
		c.killEverywhereAt(t, applyUnchecked,
			`: endpoint set.*haproxy finished`, `^cp-2: node refresh.*haproxy finished`, `: endpoint set.*: endpoint finished`)
		c.failsNothing(t, c.next, func() {
			c.killEverywhereAt(t, applyUnchecked, `^worker-1: node refresh.*: endpoint started`)
			c.change(t, applyUnchecked, "--forget-old")
		})
	})
	c.allHaveFollowed(t)
	prerequisite(t, "Repair", func(t *testing.T) { c.repairs(t, "cp-3") })
	c.forgets(t, `: apply.*haproxy finished`)
}

// TestPortChangeOnBalancerHosts does the same with load balancers on hosts of their own, whose file implies its port.
func TestPortChangeOnBalancerHosts(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "port-hosts", ControlPlanes: 1, Workers: 1, LoadBalancers: 2}, "external-etcd")
	for line := range strings.Lines(f.file) {
		if strings.Contains(line, "role: etcd") || strings.Contains(line, "cp-2") || strings.Contains(line, "cp-3") {
			f.edit(t, line, "")
		}
	}
	f.edit(t, "10.0.0.100:6443", "10.0.0.100")
	for _, name := range []string{"lb-1", "lb-2"} { // they have the lab's own load balancer
		must(t, f.Node(name), "sh", "-ec", "systemctl stop haproxy; rm /etc/haproxy/haproxy.cfg")
	}
	c := beginPortChange(t, f, config.DefaultBindPort, "lb-1", "lb-2")
	c.failsNothing(t, c.old, func() {
		// These runs try the new port on each load balancer first, and are killed before their check.
		c.killEverywhereAt(t, "apply", `^lb-2: lb install.*: config finished`, `: endpoint set.*: record finished`)
		c.failsNothing(t, c.next, func() { c.change(t, applyUnchecked, "--forget-old") })
	})
	c.allHaveFollowed(t)
	prerequisite(t, "Repair", func(t *testing.T) { c.repairs(t, "lb-2") })
	c.forgets(t, `^lb-2: lb install.*: config finished`)
}

// beginPortChange creates the cluster, and gives its file the new port.
func beginPortChange(t *testing.T, f *fleetLab, oldPort uint16, balancers ...string) *portChange {
	t.Helper()
	installCrictl(t, f.Lab)
	f.useLabNetwork(t)
	f.change(t, applyUnchecked)
	_, rest, _ := strings.Cut(f.file, "controlPlaneEndpoint: ")
	written, _, _ := strings.Cut(rest, "\n")
	f.edit(t, "controlPlaneEndpoint: "+written, "controlPlaneEndpoint: "+config.HostPort{Host: "10.0.0.100", Port: changedPort}.String())
	host := nodes.SpareAddress.String()
	return &portChange{
		fleetLab: f, balancers: balancers,
		old: config.HostPort{Host: host, Port: oldPort}, next: config.HostPort{Host: host, Port: changedPort},
	}
}

func (c *portChange) failsNothing(t *testing.T, endpoint config.HostPort, do func()) {
	t.Helper()
	underLoadAt(t, c.Lab, endpoint.String(), "clients of "+endpoint.String(), 0, do)
}

// serve checks whether each load balancer leads to the API at a port.
func (c *portChange) serve(t *testing.T, port uint16, want bool) {
	t.Helper()
	for _, name := range c.balancers {
		url := "https://" + config.HostPort{Host: c.Node(name).Address().String(), Port: port}.String() + "/readyz"
		if o := run(t, c.Node("worker-1"), "curl", "-fsSk", "--max-time", "20", url); (o.code == 0) != want {
			t.Errorf("%s, port %d: exit code %d, want an answer: %t\n%s", name, port, o.code, want, o.stderr)
		}
	}
}

func (c *portChange) allHaveFollowed(t *testing.T) {
	t.Helper()
	cp := c.Node("cp-1")
	for what, text := range map[string]string{
		"the worker's kubelet": must(t, c.Node("worker-1"), "grep", "server:", "/etc/kubernetes/kubelet.conf"),
		"admin.conf":           must(t, cp, "grep", "server:", "/etc/kubernetes/admin.conf"),
		"kube-proxy":           kubectl(t, cp, "-n", "kube-system", "get", "configmap", "kube-proxy", "-o", "jsonpath={.data}"),
		"cluster-info":         kubectl(t, cp, "-n", "kube-public", "get", "configmap", "cluster-info", "-o", "jsonpath={.data}"),
	} {
		if !strings.Contains(text, c.next.String()) {
			t.Errorf("%s has not followed: %s", what, text)
		}
	}
}

// repairs checks that a load balancer gets both ports back.
func (c *portChange) repairs(t *testing.T, name string) {
	must(t, c.Node(name), "sh", "-ec", "systemctl stop haproxy; rm /etc/haproxy/haproxy.cfg")
	c.cluster(t, "repair --yes --skip-check", 0)
	c.serve(t, c.old.Port, true)
	c.serve(t, c.next.Port, true)
}

// forgets gives the old port up, with a kill at a point.
func (c *portChange) forgets(t *testing.T, point string) {
	t.Helper()
	c.failsNothing(t, c.next, func() {
		c.killEverywhereAt(t, applyUnchecked+" --forget-old", point)
		c.change(t, applyUnchecked+" --forget-old")
	})
	c.serve(t, c.old.Port, false)
	c.serve(t, c.next.Port, true)
	c.cluster(t, "status", 0)
	c.cluster(t, "plan --exit-code --skip-check", 0)
}
