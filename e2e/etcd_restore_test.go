//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestRestore loses all control planes, and brings the cluster back from a snapshot: on a
// machine with another name and address, and on three empty ones. The subtests run in order.
func TestRestore(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "restore", ControlPlanes: 3, Workers: 2, LoadBalancers: 1})
	s := &restored{snapshots: snapshots{lab: lab, cp: lab.Node("cp-1")}, worker: lab.Node("worker-1"), other: lab.Node("worker-2"), large: bigMaps}
	for i := range 3 {
		s.planes = append(s.planes, lab.Node(fmt.Sprintf("cp-%d", i+1)))
	}
	r := s.cluster(t)
	mustJoin(t, s.worker, r)
	network(t, lab)
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Save", s.save},
		{"Refused", s.refused},
		{"OtherMachine", s.otherMachine},
		{"ThreeMachines", s.threeMachines},
		{"Same", s.same},
	} {
		if !t.Run(sub.name, sub.test) && s.data == nil {
			return
		}
	}
}

type restored struct {
	snapshots
	planes        []*nodes.Node
	worker, other *nodes.Node
	data          []byte // the snapshot
	large         int    // how many large ConfigMaps it has
}

// fillScript creates ConfigMaps of 900 kB through the node's API server.
const fillScript = `umask 077; cd /run
sed -n 's/.*client-certificate-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.crt
sed -n 's/.*client-key-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.key
head -c 900000 /dev/zero | tr '\0' x >big
for n in $(seq $1); do
  { printf '{"metadata":{"name":"big-%s"},"data":{"a":"' $n; cat big; printf '"}}'; } |
    curl -sfS -o /dev/null --cacert /etc/kubernetes/pki/ca.crt --cert writer.crt --key writer.key -H 'Content-Type: application/json' \
      --data-binary @- https://$2:6443/api/v1/namespaces/default/configmaps || exit
done`

// save fills etcd, saves a snapshot and changes something after that.
func (s *restored) save(t *testing.T) {
	kubectl(t, s.cp, "create", "secret", "generic", "hidden", "--from-literal=a=b")
	must(t, s.cp, "sh", "-c", fillScript, "sh", fmt.Sprint(s.large), s.cp.Address().String())
	r := s.snapshot(t, s.cp, "--passphrase-file", "/root/passphrase", savedFile)
	t.Logf("%d keys", r.Keys)
	kubectl(t, s.cp, "delete", "configmap", "readable")
	kubectl(t, s.cp, "create", "configmap", "late")
	var err error
	if s.data, err = s.cp.ReadFile(t.Context(), savedFile); err != nil {
		t.Fatal(err)
	}
	t.Logf("the snapshot has %.0f MB", float64(len(s.data))/1e6)
	s.give(t, s.other)
}

// give gives a machine the snapshot and its passphrase.
func (s *restored) give(t *testing.T, n *nodes.Node) {
	t.Helper()
	for file, data := range map[string][]byte{savedFile: s.data, "/root/passphrase": []byte(typed + "\n")} {
		if err := n.WriteFile(t.Context(), file, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// restoreCommand restores the snapshot.
func restoreCommand(more ...string) []string {
	return append([]string{"recover", "--snapshot", savedFile, "--passphrase-file", "/root/passphrase"}, more...)
}

// refused: nothing is restored while the cluster works.
func (s *restored) refused(t *testing.T) {
	before := machineFiles(t, s.other)
	for n, says := range map[*nodes.Node]string{s.other: "the cluster of the snapshot still runs", s.cp: "this machine"} {
		if o := hactl(t, n, restoreCommand("--yes")...); o.code != 5 || !strings.Contains(o.stderr, says) {
			t.Errorf("%s: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
		}
	}
	if now := machineFiles(t, s.other); fmt.Sprint(now) != fmt.Sprint(before) {
		t.Errorf("something has changed: %v, then %v", before, now)
	}
}

// check looks for the data of the snapshot.
func (s *restored) check(t *testing.T, n *nodes.Node, nodes string) {
	t.Helper()
	if o := kubectl(t, n, "get", "secret", "hidden", "-o", "jsonpath={.data.a}"); o != "Yg==" {
		t.Errorf("the Secret has %q", o)
	}
	maps := strings.Fields(kubectl(t, n, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	if list := strings.Join(maps, " "); len(maps) != s.large+2 || !strings.Contains(list, "readable") || strings.Contains(list, "late") {
		t.Errorf("ConfigMaps: %s", list)
	}
	if got := kubectl(t, n, "get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"); got != nodes {
		t.Errorf("nodes %s, want %s", got, nodes)
	}
}

// otherMachine restores the cluster on a machine that was not a node, with another endpoint.
// The first run is killed.
func (s *restored) otherMachine(t *testing.T) {
	for _, n := range s.planes {
		if err := n.PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	before := machineFiles(t, s.other)
	t.Log(mustHactl(t, s.other, restoreCommand("--dry-run")...).stdout)
	if now := machineFiles(t, s.other); fmt.Sprint(now) != fmt.Sprint(before) {
		t.Errorf("the dry run has changed something: %v, then %v", before, now)
	}
	command := restoreCommand("--yes", "--node-name", "new-1", "--control-plane-endpoint", s.other.Address().String())
	must(t, s.other, append([]string{"sh", "-c", `hactl "$@" >/dev/null 2>&1 & while [ ! -e /etc/kubernetes/manifests/etcd.yaml ]; do sleep 0.02; done; kill -9 $!; wait`, "sh"}, command...)...)
	o := mustHactl(t, s.other, command...)
	t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	s.check(t, s.other, "new-1 worker-1")
	if o := hactl(t, s.other, command...); o.code != 5 {
		t.Errorf("again: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	if err := s.other.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// threeMachines restores the cluster on one empty machine, and joins two others.
func (s *restored) threeMachines(t *testing.T) {
	var running sync.WaitGroup
	for _, n := range append(s.planes, s.other) {
		running.Go(func() {
			if err := n.Wipe(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	if err := s.lab.InstallHactl(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	offerNetwork(t, s.lab)
	first := s.planes[1]
	s.give(t, first)
	for _, n := range s.planes { // the CA does not have it
		if err := n.WriteFile(t.Context(), "/root/encryption", []byte(encryption), 0o600); err != nil {
			t.Fatal(err)
		}
		if n != first {
			must(t, n, "install", "-D", "-m", "600", "/root/encryption", encryptionFile)
		}
	}
	began := time.Now()
	o := mustHactl(t, first, restoreCommand("--yes", "-o", "json")...)
	var r initResult
	result(t, o.stdout, &r)
	own := "https://" + first.Address().String() + ":6443" // the load balancer may need a moment
	kubectl(t, first, "--server", own, "create", "configmap", "first")
	t.Logf("%.1f s until the first write\n%s", time.Since(began).Seconds(), o.stderr)
	kubectl(t, first, "--server", own, "delete", "configmap", "first")
	for _, n := range []*nodes.Node{s.planes[0], s.planes[2]} {
		running.Go(func() { t.Logf("%s joined in %.1f s", n.Name(), mustJoin(t, n, r).took.Seconds()) })
	}
	running.Wait()
	took := time.Since(began)
	healthyMembers(t, first, "cp-1", "cp-2", "cp-3")
	t.Logf("%.1f s until there were three voters", took.Seconds())
	if took > budget.Time(60*time.Second) {
		t.Error("too long")
	}
}

// same: the cluster is as it was, also for kubeadm and the worker.
func (s *restored) same(t *testing.T) {
	network(t, s.lab)
	s.check(t, s.cp, "cp-1 cp-2 cp-3 worker-1")
	want := fmt.Sprintf("%s %s %s", s.planes[0].Address(), s.planes[1].Address(), s.planes[2].Address())
	eventually(t, 30*time.Second, "only API servers that exist to be endpoints", func() (bool, string) {
		got := kubectl(t, s.cp, "get", "endpointslices", "kubernetes", "-o", "jsonpath={.endpoints[*].addresses[0]}")
		return got == want, got
	})
	healthyStatus(t, s.cp)
	must(t, s.cp, "kubeadm", "certs", "check-expiration")
	must(t, s.cp, "kubeadm", "upgrade", "plan", "v1.37.1", "--ignore-preflight-errors="+s.lab.IgnoredChecks())
	s.runsPod(t)
}

// runsPod checks that the worker follows the restored cluster.
func (s *restored) runsPod(t *testing.T) {
	pause := must(t, s.cp, "sh", "-c", `ctr -n k8s.io images ls -q | grep -m1 /pause:`)
	kubectl(t, s.cp, "run", "after", "--image="+pause, "--overrides", `{"spec":{"nodeName":"worker-1"}}`)
	kubectl(t, s.cp, "wait", "--for=condition=Ready", "pod/after", "--timeout=3m")
}
