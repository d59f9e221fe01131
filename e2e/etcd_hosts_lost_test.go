//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestEtcdHostsLost loses two of three etcd hosts, once with a service and once with a static
// pod on the survivor. The API servers go on without any change.
func TestEtcdHostsLost(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "etcdlost", ControlPlanes: 2, Workers: 3, LoadBalancers: 1})
	for _, prepare := range []func(*testing.T, *nodes.Lab){etcdHostInit, etcdHostJoin, etcdHostUsed} {
		if prepare(t, lab); t.Failed() {
			return
		}
	}
	cp, first := lab.Node("cp-1"), lab.Node("worker-1")
	for i, survivor := range []*nodes.Node{first, lab.Node("worker-2")} {
		if o := hactl(t, survivor, "recover", "--yes"); o.code != 5 || !strings.Contains(o.stderr, "nothing to recover") {
			t.Errorf("of a healthy etcd: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
		name := fmt.Sprintf("before-%d", i)
		kubectl(t, cp, "create", "namespace", name)
		for _, n := range lab.Nodes() {
			if n.Role() == nodes.Worker && n != survivor {
				if err := n.PowerOff(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		o := mustHactl(t, survivor, "recover", "--yes")
		t.Logf("recover on %s took %.1f s\n%s%s", survivor.Name(), o.took.Seconds(), o.stderr, o.stdout)
		healthyMembers(t, survivor, survivor.Name())
		eventually(t, time.Minute, "the cluster to accept a write", func() (bool, string) {
			o := run(t, cp, "env", admin, "kubectl", "create", "namespace", "after-"+name, "--request-timeout=3s")
			return o.code == 0 || strings.Contains(o.stderr, "already exists"), o.stderr
		})
		kubectl(t, cp, "get", "namespace", name)
		if i > 0 {
			return
		}
		for _, n := range []string{"worker-2", "worker-3"} {
			if err := lab.Node(n).Wipe(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := lab.InstallHactl(t.Context(), binary); err != nil {
			t.Fatal(err)
		}
		must(t, first, "rm", "-r", "/root/worker-2", "/root/worker-3")
		if etcdHostJoin(t, lab); t.Failed() {
			return
		}
	}
}

// TestEtcdHostsRestored loses all etcd hosts twice, and brings them back from a snapshot: on
// another host with that of the first one, and then with that of a control plane, which does not
// have the key of etcd's CA.
func TestEtcdHostsRestored(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "etcdsaved", ControlPlanes: 2, Workers: 3, LoadBalancers: 1})
	for _, prepare := range []func(*testing.T, *nodes.Lab){etcdHostInit, etcdHostJoin, etcdHostUsed} {
		if prepare(t, lab); t.Failed() {
			return
		}
	}
	planes, hosts := []*nodes.Node{lab.Node("cp-1"), lab.Node("cp-2")}, []*nodes.Node{lab.Node("worker-1"), lab.Node("worker-2"), lab.Node("worker-3")}
	for i, saver := range []*nodes.Node{hosts[0], planes[0]} {
		cp, first := planes[0], hosts[1-i]
		kept, late := fmt.Sprintf("kept-%d", i), fmt.Sprintf("late-%d", i)
		kubectl(t, cp, "create", "namespace", kept)
		mustHactl(t, saver, "etcd", "snapshot", "save", "--plain", savedFile)
		kubectl(t, cp, "create", "namespace", late)
		command := []string{"recover", "--snapshot", savedFile, "--yes"}
		for n, says := range map[*nodes.Node]string{lab.Node("lb-1"): "still runs: it answers at", hosts[2]: "the data of a cluster"} {
			copyFile(t, saver, savedFile, n, savedFile)
			if o := hactl(t, n, command...); o.code != 5 || !strings.Contains(o.stderr, says) {
				t.Errorf("%s while etcd works: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
			}
		}
		each(t, hosts, func(n *nodes.Node) error { return n.Wipe(t.Context()) })
		if err := lab.InstallHactl(t.Context(), binary); err != nil {
			t.Fatal(err)
		}
		copyFile(t, lab.Node("lb-1"), savedFile, first, savedFile)
		began := time.Now()
		o := mustHactl(t, first, command...)
		t.Logf("recover on %s took %.1f s\n%s%s", first.Name(), o.took.Seconds(), o.stderr, o.stdout)
		if strings.Contains(o.stdout, "etcd has a new CA") != (saver == cp) {
			t.Error("the wrong CA")
		}
		if saver == cp {
			newCredentials(t, first, planes, o.stdout)
		}
		eventually(t, 5*time.Minute, "the cluster to accept a write", func() (bool, string) {
			o := run(t, cp, "env", admin, "kubectl", "create", "namespace", "after-"+kept, "--request-timeout=3s")
			return o.code == 0 || strings.Contains(o.stderr, "already exists"), o.stderr
		})
		t.Logf("a write %.1f s after the command began", time.Since(began).Seconds())
		if got := kubectl(t, cp, "get", "namespaces", "-o", "name"); !strings.Contains(got, kept) || strings.Contains(got, late) {
			t.Errorf("namespaces:\n%s", got)
		}
		joinEtcd(t, first, slices.DeleteFunc(slices.Clone(hosts), func(n *nodes.Node) bool { return n == first }))
		t.Logf("three members %.1f s after the command began", time.Since(began).Seconds())
		healthyMembers(t, first, "worker-1", "worker-2", "worker-3")
		mustHactl(t, first, "etcd", "status")
	}
}

// newCredentials gives API servers new credentials, with the command that recover has printed.
func newCredentials(t *testing.T, first *nodes.Node, planes []*nodes.Node, printed string) {
	t.Helper()
	_, move, _ := strings.Cut(printed, "\n  cd ")
	move, _, _ = strings.Cut(move, "\n")
	_, restart, _ := strings.Cut(printed, "\n  pkill ")
	restart, _, _ = strings.Cut(restart, "\n")
	mustHactl(t, first, "etcd", "credentials", "export", "--directory", "/root/client")
	for _, n := range planes {
		must(t, n, "sh", "-c", "cd "+move)
		must(t, n, "rm", "-rf", "/root/client")
		copyDir(t, first, "/root/client", n, "/root/client")
		mustHactl(t, n, "etcd", "credentials", "import", "/root/client")
		must(t, n, "sh", "-c", "pkill "+restart+" || true") // it may wait for its next start
	}
}

// joinEtcd lets hosts join etcd, with certificates that the first one makes.
func joinEtcd(t *testing.T, first *nodes.Node, others []*nodes.Node) {
	t.Helper()
	for _, n := range others {
		dir := "/root/" + n.Name()
		mustHactl(t, first, "etcd", "credentials", "export", "--for-member", fmt.Sprintf("%s=%s", n.Name(), n.Address()), "--directory", dir)
		copyDir(t, first, dir, n, "/etc/kubernetes/pki")
	}
	var running sync.WaitGroup
	for _, n := range others {
		running.Go(func() {
			if o := hactl(t, n, "etcd", "join", fmt.Sprintf("https://%s:2379", first.Address())); o.code != 0 {
				t.Errorf("%s: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
			}
		})
	}
	running.Wait()
}
