//go:build linux && e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestRecover loses two of three control planes under load, recovers the cluster on the
// third, and joins two empty machines. The subtests run in order.
func TestRecover(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "recover", ControlPlanes: 3, LoadBalancers: 1})
	s := &recovered{lab: lab, left: lab.Node("cp-3"), lost: []*nodes.Node{lab.Node("cp-1"), lab.Node("cp-2")}}
	s.joins = initialized(t, lab)
	network(t, lab)
	mustJoin(t, s.lost[1], s.joins)
	mustJoin(t, s.left, s.joins)
	if t.Failed() {
		return
	}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Healthy", s.healthy},
		{"Lost", s.lose},
		{"Recover", s.recover},
		{"Join", s.join},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type recovered struct {
	lab   *nodes.Lab
	left  *nodes.Node   // the control plane that survives
	lost  []*nodes.Node // the others
	joins initResult
	acked []string // the objects whose creation was confirmed
}

// unchanged fails the test if do changes the data or the manifests of the node.
func (s *recovered) unchanged(t *testing.T, do func()) {
	t.Helper()
	state := func() string {
		return must(t, s.left, "sh", "-c", "ls -A /var/lib/etcd; sha256sum /etc/kubernetes/manifests/*; pgrep -x etcd; pgrep -x kube-apiserver; pgrep -x kubelet")
	}
	before := state()
	do()
	if now := state(); now != before {
		t.Errorf("before:\n%s\nnow:\n%s", before, now)
	}
}

// healthy: nothing happens while the cluster works.
func (s *recovered) healthy(t *testing.T) {
	s.unchanged(t, func() {
		if o := hactl(t, s.left, "recover", "--yes"); o.code != 5 || !strings.Contains(o.stderr, "nothing to recover") {
			t.Errorf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
	})
}

// ackScript creates objects through the load balancer until stopWrites exists. It prints
// the names of those that were confirmed.
const ackScript = `umask 077; cd /run
sed -n 's/.*client-certificate-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.crt
sed -n 's/.*client-key-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.key
n=0
while [ ! -e ` + stopWrites + ` ]; do
  n=$((n+1))
  if curl -sf -m "$2" --cacert /etc/kubernetes/pki/ca.crt --cert writer.crt --key writer.key -X POST -H 'Content-Type: application/json' \
    -d "{\"metadata\":{\"name\":\"write-$n\"}}" https://$1/api/v1/namespaces/default/configmaps >/dev/null; then
    echo write-$n
  else
    sleep 0.1
  fi
done`

// lose cuts the power of two control planes while a client writes.
func (s *recovered) lose(t *testing.T) {
	must(t, s.left, "rm", "-f", stopWrites)
	c, err := s.left.Command(t.Context(), "sh", "-c", ackScript, "sh", s.lab.Endpoint(), writeLimit())
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(filepath.Join(t.TempDir(), "confirmed"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	c.Stdout = out
	confirmed := func() []string {
		names, err := os.ReadFile(out.Name())
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(names))
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "50 confirmed writes", func() (bool, string) {
		n := len(confirmed())
		return n >= 50, fmt.Sprint(n)
	})
	var off sync.WaitGroup
	for _, n := range s.lost {
		off.Go(func() {
			if err := n.PowerOff(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	off.Wait()
	time.Sleep(3 * time.Second) // for writes that must fail
	must(t, s.left, "touch", stopWrites)
	if err := c.Wait(); err != nil {
		t.Fatal(err)
	}
	s.acked = confirmed()
	t.Logf("%d writes were confirmed", len(s.acked))
}

func (s *recovered) recover(t *testing.T) {
	s.unchanged(t, func() {
		if o := mustHactl(t, s.left, "recover", "--dry-run"); !strings.Contains(o.stdout, "1 of 3 voting members answer") {
			t.Errorf("the dry run says:\n%s", o.stdout)
		}
		if o := hactl(t, s.left, "recover"); o.code != 2 { // nobody can answer
			t.Errorf("without a terminal: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
	})
	o := mustHactl(t, s.left, "recover", "--yes")
	t.Logf("it took %.1f s\n%s", o.took.Seconds(), o.stdout)
	if o.took > budget.Time(90*time.Second) {
		t.Error("too long")
	}
	s.check(t)
}

// check looks for all confirmed writes on the only control plane that is left.
func (s *recovered) check(t *testing.T) {
	there := strings.Fields(must(t, s.left, "env", admin, "kubectl", "--server", "https://"+s.left.Address().String()+":6443", "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	for _, name := range s.acked {
		if !slices.Contains(there, name) {
			t.Errorf("%s was confirmed, and is lost", name)
		}
	}
	healthyMembers(t, s.left, "cp-3")
	waitEndpoint(t, s.left)
	if list := kubectl(t, s.left, "get", "nodes", "--field-selector=metadata.name!=worker-1", "-o", "name"); list != "node/cp-3" {
		t.Errorf("nodes:\n%s", list)
	}
}

// join brings back both machines with empty disks.
func (s *recovered) join(t *testing.T) {
	for _, n := range s.lost {
		if err := n.Wipe(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.lab.InstallHactl(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	offerNetwork(t, s.lab)
	for _, n := range s.lost {
		mustJoin(t, n, s.joins)
	}
	network(t, s.lab)
	healthyMembers(t, s.left, "cp-1", "cp-2", "cp-3")
	healthyStatus(t, s.left)
}
