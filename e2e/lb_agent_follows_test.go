//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestAgentFollows changes the API servers of a cluster while a worker uses the local balancer.
// The subtests run in order.
func TestAgentFollows(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "agentfollows", ControlPlanes: 3, Workers: 1})
	a := &agentTest{lab: lab, worker: lab.Node("worker-1")}
	a.init = initialized(t, lab)
	// The kubelet's first certificate expires during the test.
	must(t, lab.Node("cp-1"), "sed", "-i", "s/^    - kube-controller-manager$/&\\n    - --cluster-signing-duration=3m/", "/etc/kubernetes/manifests/kube-controller-manager.yaml")
	joinAtOnce(t, lab, a.init, "worker-1") // cp-2 would sign it for a year
	joinAtOnce(t, lab, a.init, "cp-2")
	network(t, lab)
	must(t, a.worker, "cp", "/var/lib/kubelet/pki/kubelet-client-current.pem", "/root/first.pem")
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Firewall", a.firewall}, {"Join", a.follows}, {"Refused", a.refused}, {"ControlPlane", a.controlPlane},
		{"InTurn", a.inTurn}, {"Expired", a.expired}, {"Reset", a.removed},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

// port changes the firewall of nodes for the API server's port.
func port(t *testing.T, how, device string, list ...*nodes.Node) {
	each(t, list, func(n *nodes.Node) error {
		_, err := n.Run(t.Context(), "iptables", "-w", how, "INPUT", "-i", device, "-p", "tcp", "--dport", "6443", "-j", "REJECT", "--reject-with", "tcp-reset")
		return err
	})
}

// firewall installs the local balancer where nothing reaches it.
func (a *agentTest) firewall(t *testing.T) {
	port(t, "-I", "lo", a.worker)
	must(t, a.worker, "mkdir", "-p", "/var/lib/hactl") // which other commands use as well
	before := machineFiles(t, a.worker)
	if o := hactl(t, a.worker, "lb", "agent", "install"); o.code == 0 || !strings.Contains(o.stderr, "the local balancer does not work") {
		t.Errorf("with a closed port: exit code %d\n%s", o.code, o.stderr)
	}
	if diff := cmp.Diff(before, machineFiles(t, a.worker)); diff != "" {
		t.Errorf("not rolled back: -before +after\n%s", diff)
	}
	a.reports(t, "cp-1", time.Now())
	port(t, "-D", "lo", a.worker)
	mustHactl(t, a.worker, "lb", "agent", "install")
}

func (a *agentTest) follows(t *testing.T) {
	a.knows(t, "cp-1", "cp-2")
	joinAtOnce(t, a.lab, a.init, "cp-3")
	began := time.Now()
	a.knows(t, "cp-1", "cp-2", "cp-3")
	t.Logf("the list had the new API server %.1f s after its join", time.Since(began).Seconds())
}

// refused makes two API servers refuse connections, and then all.
func (a *agentTest) refused(t *testing.T) {
	planes := a.lab.Nodes()[:3]
	p := a.clients(t, planes[0], planes[2])
	port(t, "-I", "host0", planes[:2]...)
	p.stop(t, "two of three API servers off")
	port(t, "-I", "host0", planes[2])
	if o := run(t, a.worker, "curl", "-sk", "--max-time", "30", "https://"+localBalancer+"/version"); o.code == 0 || o.took > budget.Time(5*time.Second) {
		t.Errorf("without any server: exit code %d after %s", o.code, o.took)
	}
	port(t, "-D", "host0", planes...)
	a.reports(t, "cp-2", time.Now())
}

// server stops the API server of a control plane, or starts it again. Another annotation makes it
// another pod for the kubelet, which delays each start of the same one more.
func (a *agentTest) server(t *testing.T, n *nodes.Node, on bool) {
	t.Helper()
	from, to := "/etc/kubernetes/manifests/kube-apiserver.yaml", "/root/kube-apiserver.yaml"
	if on {
		from, to = to, from
	}
	must(t, n, "sh", "-c", `sed "/test.started/d; s/^  annotations:/&\n    test\/started: '$(date +%s%N)'/" `+from+` > /root/next && rm `+from+` && mv /root/next `+to)
	eventually(t, time.Minute, "the API server of "+n.Name(), func() (bool, string) {
		o := run(t, n, "curl", "-sk", "--max-time", "2", "https://127.0.0.1:6443/readyz")
		return on && o.stdout == "ok" || !on && o.code == 7, o.stdout + o.stderr
	})
}

// controlPlane lets the kubelet of a control plane do without its own API server.
func (a *agentTest) controlPlane(t *testing.T) {
	n := a.lab.Node("cp-2")
	mustHactl(t, n, "lb", "agent", "install")
	lease := func() {
		t.Helper()
		since := time.Now()
		eventually(t, time.Minute, "the kubelet of the control plane to report", func() (bool, string) {
			o := a.kubectl(t, "cp-1", "get", "lease", "-n", "kube-node-lease", n.Name(), "-o", "jsonpath={.spec.renewTime}")
			renewed, err := time.Parse(time.RFC3339, o.stdout)
			return err == nil && renewed.After(since), o.stdout + o.stderr
		})
	}
	own := "state established dst " + n.Address().String() + ":6443"
	if o := must(t, n, "sh", "-c", "ss -Htnp "+own+" | grep hactl || true"); o == "" {
		t.Error("the kubelet does not use the API server of its node")
	}
	a.server(t, n, false)
	lease()
	a.server(t, n, true)
	mustHactl(t, n, "lb", "agent", "remove")
	lease()
}

// inTurn lets the agent start with a list whose only server is off, five times.
func (a *agentTest) inTurn(t *testing.T) {
	planes := a.lab.Nodes()[:3]
	a.server(t, planes[2], false)
	for round := range 5 {
		stays, leaves := planes[round%2], planes[1-round%2]
		a.server(t, leaves, false)
		eventually(t, 30*time.Second, "the list to lose "+leaves.Name(), func() (bool, string) {
			list := must(t, a.worker, "cat", "/var/lib/hactl/lb-agent/servers.json")
			return strings.Contains(list, leaves.Address().String()+`:6443","left":`), list
		})
		must(t, a.worker, "systemctl", "stop", "hactl-lb-agent")
		a.server(t, leaves, true)
		a.server(t, stays, false)
		must(t, a.worker, "systemctl", "start", "hactl-lb-agent")
		a.reports(t, leaves.Name(), time.Now())
		a.server(t, stays, true)
	}
	a.server(t, planes[2], true)
	a.knows(t, "cp-1", "cp-2", "cp-3")
}

// expired waits until the certificate with which the agent began is no longer valid.
func (a *agentTest) expired(t *testing.T) {
	eventually(t, 3*time.Minute, "the kubelet's first certificate to expire", func() (bool, string) {
		o := run(t, a.worker, "openssl", "x509", "-checkend", "0", "-noout", "-in", "/root/first.pem")
		return o.code == 1, o.stdout
	})
	mustHactl(t, a.worker, "lb", "agent", "status")
}

// removed resets a control plane. Its API server leaves the list, and no connection to it remains.
func (a *agentTest) removed(t *testing.T) {
	first := a.lab.Node("cp-1")
	mustHactl(t, first, "reset", "--force")
	began := time.Now()
	eventually(t, 30*time.Second, "the list to lose the API server", func() (bool, string) {
		list := must(t, a.worker, "cat", "/var/lib/hactl/lb-agent/servers.json")
		open := must(t, a.worker, "sh", "-c", "ss -Htn state established dst "+first.Address().String()+":6443 || true")
		return strings.Contains(list, first.Address().String()+`:6443","left":`) && open == "", list + open
	})
	if took := time.Since(began); took > budget.Time(5*time.Second) {
		t.Errorf("the list had the removed API server for %.1f s after its reset", took.Seconds())
	}
	a.reports(t, "cp-2", time.Now())
}
