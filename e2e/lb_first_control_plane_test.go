//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

const cloudBalancer = `defaults
    mode tcp
    timeout connect 30s
    timeout client 1h
    timeout server 1h
    timeout check 10s
    option httpchk GET /readyz
frontend api
    bind :6443
`

// behindBalancer writes the file for the lab's hosts, behind a HAProxy that hactl knows nothing of.
func (f newcomer) behindBalancer(t *testing.T, rules string, hosts ...string) {
	t.Helper()
	lb := f.Node("lb-1")
	fatalIf(t, lb.InstallPackages(t.Context(), "haproxy"))
	fatalIf(t, lb.WriteFile(t.Context(), "/etc/haproxy/haproxy.cfg", []byte(cloudBalancer+rules), 0o644))
	must(t, lb, "systemctl", "restart", "haproxy")
	command := "hactl cluster new --control-plane-endpoint " + f.Endpoint()
	for _, name := range hosts {
		command += " " + f.Node(name).Address().String()
	}
	f.onLaptop(t, command+" >cluster.yaml")
}

// TestSlowAdmission has a load balancer that admits a server 90 s after its first good answer.
func TestSlowAdmission(t *testing.T) {
	t.Parallel()
	f := startNewcomer(t, nodes.Options{Name: "slow-admission", ControlPlanes: 1, Workers: 1, LoadBalancers: 1})
	f.behindBalancer(t, `    default_backend planes
backend planes
    server cp-1 cp-1:6443 check check-ssl verify none inter 3s rise 31
`, "cp-1", "worker-1")
	f.succeeds(t, "apply --yes", "Checked on", "Done.")
	f.succeeds(t, "plan", "Nothing to do.")
}

// TestNoWayBack has a load balancer that chooses any healthy server, and silently drops a connection
// that it would lead back to its sender. All hosts are named ubuntu.
func TestNoWayBack(t *testing.T) {
	t.Parallel()
	f := startNewcomer(t, nodes.Options{Name: "no-way-back", ControlPlanes: 3, LoadBalancers: 1})
	planes := []string{"cp-1", "cp-2", "cp-3"}
	var choices, fallbacks, backends string
	for i, name := range planes {
		choices += fmt.Sprintf("    use_backend %s if { nbsrv(%[1]s) gt 0 } { rand(%d) eq 0 }\n", name, len(planes)-i)
		fallbacks += fmt.Sprintf("    use_backend %s if { nbsrv(%[1]s) gt 0 }\n", name)
		backends += fmt.Sprintf(`backend %s
    tcp-request inspect-delay 1h
    tcp-request content reject if { src %s } WAIT_END
    server %[1]s %[2]s:6443 check check-ssl verify none inter 2s
`, name, f.Node(name).Address())
		rename(t, f.Node(name), "ubuntu")
	}
	f.behindBalancer(t, choices+fallbacks+backends, planes...)
	created := f.succeeds(t, "apply --yes", "Checked on", "Done.")
	if strings.Contains(created, "resolve on it") {
		t.Error("apply warns of the host names")
	}
	for range 5 {
		f.succeeds(t, "status")
		f.succeeds(t, "ssh cp-2 -- hactl token create --print-join-command", f.Endpoint())
	}
	f.succeeds(t, "kubeconfig", f.Endpoint(), "# This kubeconfig expires at")
	f.succeeds(t, "plan", "Nothing to do.")
	t.Run("Leases", func(t *testing.T) { f.releasesOnlyItsOwnLease(t, planes) })
}

// rename gives a machine another host name, and takes away the names that only the lab resolves.
func rename(t *testing.T, n *nodes.Node, name string) {
	must(t, n, "sh", "-ec", `hostname $0; echo $0 >/etc/hostname; printf '127.0.0.1 localhost\n127.0.1.1 %s\n' $0 >/etc/hosts`, name)
}

// releasesOnlyItsOwnLease restarts the schedulers, and watches their Lease. Their logs say which one leads.
func (f newcomer) releasesOnlyItsOwnLease(t *testing.T, planes []string) {
	var leader, follower *nodes.Node
	for _, name := range planes {
		log := must(t, f.Node(name), "sh", "-c", "crictl logs $(crictl ps -q --name kube-scheduler) 2>&1")
		if strings.Contains(strings.ToLower(log), "successfully acquired lease") {
			leader = f.Node(name)
		} else {
			follower = f.Node(name)
		}
	}
	if leader == nil || follower == nil {
		t.Fatal("the logs show no leader, or no follower")
	}
	f.onLaptop(t, `hactl cluster kubeconfig >admin.conf
		systemd-run -qd sh -c 'kubectl --kubeconfig admin.conf -n kube-system get lease kube-scheduler -w -o "jsonpath=<{.spec.holderIdentity}>" >holders'`)
	holders := func() string { return f.onLaptop(t, "touch holders; cat holders") }
	eventually(t, time.Minute, "the watch", func() (bool, string) { return strings.Contains(holders(), "<ubuntu_"), holders() })
	for _, n := range []*nodes.Node{follower, leader} {
		must(t, n, "hactl", "certs", "renew", "scheduler.conf")
		released := strings.Contains(holders(), "<>")
		if released != (n == leader) {
			t.Errorf("%s leads, and after a restart on %s the holders were %s", leader.Name(), n.Name(), holders())
		}
	}
}

// succeeds runs hactl cluster with the laptop's own file. It must succeed, and print these texts.
func (f newcomer) succeeds(t *testing.T, args string, texts ...string) string {
	t.Helper()
	o := run(t, f.laptop, "sh", "-c", "cd /root; hactl cluster "+args+" 2>&1")
	if o.code != 0 || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(o.stdout, text) }) {
		t.Fatalf("hactl cluster %s: exit code %d, want 0 and %q:\n%s", args, o.code, texts, o.stdout)
	}
	t.Logf("hactl cluster %s took %.0f s", args, o.took.Seconds())
	return o.stdout
}
