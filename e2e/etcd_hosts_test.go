//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestEtcdHosts creates an etcd cluster on separate hosts with both runtimes, and
// control planes that use it. The subtests run in order.
func TestEtcdHosts(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "etcdhost", ControlPlanes: 2, Workers: 3, LoadBalancers: 1})
	for _, p := range []struct {
		name string
		test func(*testing.T, *nodes.Lab)
	}{
		{"Init", etcdHostInit},
		{"Join", etcdHostJoin},
		{"Replace", etcdHostReplaced},
		{"ControlPlanes", etcdHostUsed},
		{"Renew", etcdHostRenewed},
		{"OneDead", etcdHostDead},
		{"Reset", etcdHostAfterReset},
	} {
		if !t.Run(p.name, func(t *testing.T) { p.test(t, lab) }) {
			return
		}
	}
}

// etcdHostInit creates the first member: a dry run, a real run, and the same again.
func etcdHostInit(t *testing.T, lab *nodes.Lab) {
	n := lab.Node("worker-1")
	before := machineFiles(t, n)
	mustHactl(t, n, "etcd", "init", "--dry-run")
	if diff := cmp.Diff(before, machineFiles(t, n)); diff != "" {
		t.Errorf("the dry run changed something: -before +after\n%s", diff)
	}
	o := mustHactl(t, n, "etcd", "init")
	t.Logf("etcd init took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	checkSandbox(t, n, "hactl-etcd.service")
	again := mustHactl(t, n, "etcd", "init", "-o", "json")
	for _, e := range events(t, again.stdout) {
		if e.Kind == "finished" && e.Phase != "preflight" && e.Phase != "certs" && e.Phase != "wait-etcd" {
			t.Errorf("second run: %s changed something", e.Phase)
		}
	}
}

// etcdHostReplaced gives a static pod and a service new data from the other members. The first
// host does not know the others.
func etcdHostReplaced(t *testing.T, lab *nodes.Lab) {
	first, second := lab.Node("worker-1"), lab.Node("worker-2")
	all := []string{"worker-1", "worker-2", "worker-3"}
	etcdctl(t, first, "put", "/kept", "value")
	delayNextStart(t, second, func() { damage(t, second) })
	o := mustHactl(t, second, "etcd", "member", "replace", "worker-2")
	t.Logf("the static pod took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	replaced(t, second, all...)
	exchangeDisk(t, first)
	if o := hactl(t, first, "etcd", "member", "replace", "worker-1"); o.code != 2 || !strings.Contains(o.stderr, "worker-1 https://ADDRESS:2379") {
		t.Errorf("without an endpoint: exit code %d\n%s", o.code, o.stderr)
	}
	o = mustHactl(t, first, "etcd", "member", "replace", "worker-1", second.Address().String(), "--force")
	t.Logf("the service took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	replaced(t, first, all...)
	etcdctl(t, first, "del", "/kept")
	mustHactl(t, first, "etcd", "status")
}

// delayNextStart calls crash, and returns while the runtime is starting the next container,
// which then takes 5 s.
func delayNextStart(t *testing.T, n *nodes.Node, crash func()) {
	t.Helper()
	const wrapper = "/usr/local/sbin/runc" // it precedes the real one in PATH, and removes itself
	const script = `#!/bin/sh
case " $* " in *" start "*) rm "$0"; sleep 5;; esac
exec /usr/sbin/runc "$@"`
	must(t, n, "sh", "-ec", `printf '%s\n' "$1" >"$0"; chmod +x "$0"`, wrapper, script)
	crash()
	eventually(t, time.Minute, "a container to be starting", func() (bool, string) {
		return run(t, n, "test", "-e", wrapper).code != 0, ""
	})
}

// etcdHostRenewed renews the certificates of a host with the CA's key, and those of a
// host without it, for which the first one signs.
func etcdHostRenewed(t *testing.T, lab *nodes.Lab) {
	first, second := lab.Node("worker-1"), lab.Node("worker-2")
	serial := func(n *nodes.Node) string {
		return must(t, n, "sh", "-c", "openssl s_client -connect localhost:2379 </dev/null 2>/dev/null | openssl x509 -noout -serial")
	}
	before := []string{serial(first), serial(second)}
	mustHactl(t, first, "certs", "renew", "all")
	o := hactl(t, second, "certs", "renew", "all")
	if o.code != 1 || !strings.Contains(o.stderr, "--csr-dir") {
		t.Errorf("without the CA's key: exit code %d\n%s", o.code, o.stderr)
	}
	renewSigned(t, second, first)
	for i, n := range []*nodes.Node{first, second} {
		if serial(n) == before[i] {
			t.Errorf("%s still presents its old certificate", n.Name())
		}
	}
	healthyMembers(t, first, "worker-1", "worker-2", "worker-3")
	kubectl(t, lab.Node("cp-1"), "get", "namespaces")
}

// renewSigned renews the certificates of an etcd host; another one has the CA's key, and
// signs.
func renewSigned(t *testing.T, n, signer *nodes.Node) {
	t.Helper()
	dir := "/root/requests-" + n.Name()
	mustHactl(t, n, "certs", "renew", "all", "--csr-dir", dir)
	copyDir(t, n, dir, signer, dir)
	must(t, signer, "sh", "-c", "cd "+dir+` && for f in *.csr; do openssl x509 -req -in $f -out ${f%.csr}.crt -days 365 \
		-CA /etc/kubernetes/pki/etcd/ca.crt -CAkey /etc/kubernetes/pki/etcd/ca.key -copy_extensions copyall; done`)
	copyDir(t, signer, dir, n, dir)
	mustHactl(t, n, "certs", "renew", "all", "--from", dir)
}

// etcdHostUsed creates two control planes that use this etcd. An init of another
// cluster must be refused.
func etcdHostUsed(t *testing.T, lab *nodes.Lab) {
	first, cp, other := lab.Node("worker-1"), lab.Node("cp-1"), lab.Node("cp-2")
	o := mustHactl(t, first, "etcd", "credentials", "export", "--directory", "/root/client")
	t.Log(o.stdout)
	for _, n := range []*nodes.Node{cp, other} {
		copyDir(t, first, "/root/client", n, "/etc/kubernetes/pki")
	}
	var urls []string
	for i := 1; i <= 3; i++ {
		urls = append(urls, fmt.Sprintf("https://%s:2379", lab.Node(fmt.Sprintf("worker-%d", i)).Address()))
	}
	endpoints := "HACTL_ETCD_ENDPOINTS=" + strings.Join(urls, ", ")
	args := []string{"env", endpoints, "hactl", "init", "--control-plane-endpoint", lab.Endpoint(), "--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json"}
	var r initResult
	for i := range 2 { // the second run finds its own data
		o := run(t, cp, args...)
		if o.code != 0 {
			t.Fatalf("init, run %d: exit code %d\n%s%s", i+1, o.code, o.stdout, o.stderr)
		}
		t.Logf("init, run %d, took %.1f s", i+1, o.took.Seconds())
		result(t, o.stdout, &r)
	}
	if manifests := must(t, cp, "ls", "/etc/kubernetes/manifests"); strings.Contains(manifests, "etcd") {
		t.Errorf("a local etcd in addition to the external one: %s", manifests)
	}
	if o := run(t, other, args...); o.code != 3 || !strings.Contains(o.stdout+o.stderr, "ExternalEtcdData") {
		t.Errorf("init of another cluster with this etcd: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	must(t, other, "rm", "-r", "/etc/kubernetes/pki") // the certificates come from the cluster
	mustJoin(t, other, r)
	kubectl(t, cp, "get", "node", "cp-2")
}

// etcdHostDead powers an etcd host off: writes must succeed, and status must report
// it.
func etcdHostDead(t *testing.T, lab *nodes.Lab) {
	cp, first := lab.Node("cp-1"), lab.Node("worker-1")
	if err := lab.Node("worker-3").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	eventually(t, 20*time.Second, "the cluster to accept a write", func() (bool, string) {
		o := run(t, cp, "env", admin, "kubectl", "create", "namespace", "after-the-loss", "--request-timeout=3s")
		return o.code == 0 || strings.Contains(o.stderr, "already exists"), o.stderr
	})
	t.Logf("a write %.1f s after an etcd host was lost", time.Since(began).Seconds())
	if o := hactl(t, first, "etcd", "status"); o.code != 1 || !strings.Contains(o.stdout, "hactl etcd remove worker-3") {
		t.Errorf("status with a dead member: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	t.Log(mustHactl(t, first, "etcd", "remove", "worker-3").stdout)
	healthyMembers(t, first, "worker-1", "worker-2")
}

// etcdHostAfterReset resets all control planes: no key in etcd may change.
func etcdHostAfterReset(t *testing.T, lab *nodes.Lab) {
	first, cp := lab.Node("worker-1"), lab.Node("cp-1")
	mustHactl(t, lab.Node("cp-2"), "reset", "--force")
	// Stop all writers first, so that only the reset could change something.
	must(t, cp, "sh", "-c", "systemctl stop kubelet && kill -9 $(pgrep -f '^kube-(apiserver|controller-manager|scheduler)')")
	hash := func() string { return etcdctl(t, first, "endpoint", "hashkv") }
	before := hash()
	mustHactl(t, cp, "reset", "--force")
	if after := hash(); after != before {
		t.Errorf("the reset changed etcd: %s, then %s", before, after)
	}
	healthyMembers(t, first, "worker-1", "worker-2")
	second := lab.Node("worker-2")
	mustHactl(t, second, "etcd", "snapshot", "schedule", "enable", "--plain")
	mustHactl(t, second, "etcd", "remove", "--force", "worker-2")
	if o := run(t, second, "systemctl", "cat", "hactl-snapshots.timer"); o.code == 0 {
		t.Errorf("a host without a member saves snapshots:\n%s", o.stdout)
	}
}
