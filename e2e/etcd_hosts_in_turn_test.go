//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestEtcdHostsInTurn repeats etcd init and join on all hosts at once, after a change that restarts
// each member. The services are slow to start, so that restarts without a lock would overlap.
func TestEtcdHostsInTurn(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "etcdturn", Workers: 3})
	first, pod := lab.Node("worker-1"), lab.Node("worker-2")
	mustHactl(t, first, "etcd", "init")
	etcdHostJoin(t, lab)
	for _, n := range []*nodes.Node{first, lab.Node("worker-3")} {
		must(t, n, "sh", "-ec", `cd /etc/systemd/system; echo '# old' >> hactl-etcd.service; mkdir hactl-etcd.service.d
printf '[Service]\nExecStartPre=/bin/sleep 2\n' > hactl-etcd.service.d/slow.conf`)
	}
	// The same image under another name changes the manifest.
	must(t, pod, "sh", "-ec", `image=$(sed -n 's/^ *image: //p' /etc/kubernetes/manifests/etcd.yaml)
ctr -n k8s.io images tag $image localhost/${image##*/}`)

	var running atomic.Int32
	join, script := []string{"etcd", "join", first.Address().String()}, ""
	for n, args := range map[*nodes.Node][]string{
		first: {"etcd", "init"}, pod: append(join, "--image-repository", "localhost"), lab.Node("worker-3"): join,
	} {
		script += fmt.Sprintf("(: </dev/tcp/%s/2379) || echo %s\n", n.Address(), n.Name())
		running.Add(1)
		go func() {
			defer running.Add(-1)
			if o := hactl(t, n, args...); o.code != 0 {
				t.Errorf("%s: %+v", n.Name(), o)
			}
		}()
	}
	seen, previous := map[string]bool{}, ""
	for running.Load() > 0 {
		down := must(t, first, "bash", "-c", script+"sleep 0.05")
		if strings.Contains(down, "\n") && down == previous { // one sample can span a handover
			t.Errorf("down at the same time: %q", down)
		}
		seen[down], previous = true, down
	}
	if !seen["worker-1"] || !seen["worker-2"] || !seen["worker-3"] {
		t.Errorf("not all members have restarted: %v", seen)
	}
	healthyMembers(t, first, "worker-1", "worker-2", "worker-3")
}
