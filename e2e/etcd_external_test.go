//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestExternal follows the page on external etcd with configuration files: three etcd
// hosts, three control planes and a worker behind a load balancer. An etcd host and a
// control plane fail while a client writes; in the end all control planes are reset.
// The subtests run in order.
func TestExternal(t *testing.T) {
	lab := start(t, nodes.Options{Name: "external", ControlPlanes: 3, Workers: 1, EtcdHosts: 3, LoadBalancers: 1})
	p := openPage(t, lab, "etcd.md")
	x := &external{lab: lab, page: p, first: lab.Node("etcd-1"), cp: lab.Node("cp-1")}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"EtcdHosts", func(t *testing.T) { p.section(t, "1. Create the etcd cluster") }},
		{"ControlPlanes", x.controlPlanes},
		{"Losses", x.losses},
		{"Reset", x.reset},
		{"HostsLost", x.hostsLost},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type external struct {
	lab       *nodes.Lab
	page      *page
	first, cp *nodes.Node
}

// hosts returns the etcd hosts.
func (x *external) hosts() []*nodes.Node {
	return []*nodes.Node{x.first, x.lab.Node("etcd-2"), x.lab.Node("etcd-3")}
}

func (x *external) controlPlanes(t *testing.T) {
	p := x.page
	p.section(t, "2. Create the first control plane")
	p.section(t, "3. Join the other nodes")
	network(t, x.lab)
	for i := 1; i <= 3; i++ {
		n := x.lab.Node(fmt.Sprintf("cp-%d", i))
		manifest := must(t, n, "cat", "/etc/kubernetes/manifests/kube-apiserver.yaml")
		for _, h := range x.hosts() {
			if url := fmt.Sprintf("https://%s:2379", h.Address()); !strings.Contains(manifest, url) {
				t.Errorf("the API server of %s does not know %s", n.Name(), url)
			}
		}
		if o := run(t, n, "sh", "-c", "ls /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/pki/etcd/ca.key"); o.code == 0 {
			t.Errorf("%s has\n%s", n.Name(), o.stdout)
		}
	}
	x.healthy(t)
}

// healthy waits until `hactl status` on a control plane shows all etcd hosts and
// nothing that needs attention.
func (x *external) healthy(t *testing.T) {
	t.Helper()
	eventually(t, 30*time.Second, "a status with all etcd hosts that needs no attention", func() (bool, string) {
		s, o := statusOf(t, x.cp)
		var names []string
		for _, m := range s.Etcd.Members {
			names = append(names, m.Name)
		}
		slices.Sort(names)
		return o.code == 0 && len(s.NeedsAttention) == 0 && slices.Equal(names, []string{"etcd-1", "etcd-2", "etcd-3"}), o.stdout
	})
}

// losses powers off the leader of etcd and then a control plane, and boots both again.
// Writes must succeed all the time.
func (x *external) losses(t *testing.T) {
	w := startWriter(t, x.cp, x.lab.Endpoint())
	host, cp := x.lab.Node("etcd-3"), x.lab.Node("cp-2")
	x.makeLeader(t, host)
	x.waitWrite(t, 5*time.Second)
	for _, n := range []*nodes.Node{host, cp} {
		began := time.Now()
		if err := n.PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.waitWrite(t, 20*time.Second)
		t.Logf("%s is off; a write succeeded after %.1f s", n.Name(), time.Since(began).Seconds())
	}
	o := hactl(t, x.cp, "status")
	t.Logf("status took %.1f s\n%s", o.took.Seconds(), o.stdout)
	for _, want := range []string{"etcd host etcd-3 does not answer", "cp-2: "} {
		if o.code != 1 || !strings.Contains(o.stdout, want) {
			t.Errorf("status with two machines lost: exit code %d, without %q", o.code, want)
		}
	}
	for _, n := range []*nodes.Node{host, cp} {
		if err := n.Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	network(t, x.lab)
	x.healthy(t)
	w.stop()
}

// makeLeader makes a host the leader of etcd, because losing the leader is worst.
func (x *external) makeLeader(t *testing.T, n *nodes.Node) {
	t.Helper()
	id := memberID(t, x.first, n.Name())
	const move = "cd /etc/kubernetes/pki/etcd && etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert healthcheck-client.crt --key healthcheck-client.key move-leader "
	for _, h := range x.hosts() { // only the leader accepts the command
		if o := run(t, h, "sh", "-c", move+id); o.code == 0 {
			t.Log(strings.TrimSpace(o.stdout))
			return
		}
	}
	t.Fatal("no etcd host is the leader")
}

// waitWrite waits until etcd accepts another write.
func (x *external) waitWrite(t *testing.T, limit time.Duration) {
	t.Helper()
	eventually(t, limit, "the cluster to accept a write", func() (bool, string) {
		o := run(t, x.cp, "env", admin, "kubectl", "annotate", "namespace", "default", "--overwrite", fmt.Sprintf("now=%d", time.Now().UnixNano()), "--request-timeout=2s")
		return o.code == 0, o.stderr
	})
}

// fingerprint describes all data of an etcd host: the hash of all keys at the last
// revision, the last entry of the log, and a digest of each file. etcd is running, so
// any further entry would change the log and the database.
type fingerprint struct {
	Status, Hash, Files string
}

func (x *external) fingerprints(t *testing.T) map[string]fingerprint {
	t.Helper()
	all := map[string]fingerprint{}
	for _, n := range x.hosts() {
		var status []struct {
			Status struct {
				Header                      struct{ Revision uint64 }
				RaftIndex, RaftAppliedIndex uint64
			}
		}
		text := etcdctl(t, n, "endpoint", "status", "-w", "json")
		if err := json.Unmarshal([]byte(text), &status); err != nil {
			t.Fatalf("%v in %s", err, text)
		}
		all[n.Name()] = fingerprint{
			Status: fmt.Sprintf("%+v", status),
			Hash:   etcdctl(t, n, "endpoint", "hashkv"),
			Files:  must(t, n, "sh", "-c", "cd /var/lib/etcd && find . -printf '%p %i %m %U %s\n' | sort && find . -type f -print0 | sort -z | xargs -0 sha256sum"),
		}
	}
	return all
}

// reset resets all nodes of the cluster: no byte of etcd may change, although etcd is
// running and can be reached.
func (x *external) reset(t *testing.T) {
	var members []*nodes.Node
	for _, n := range x.lab.Nodes() {
		if n.Role() == nodes.ControlPlane || n.Role() == nodes.Worker {
			members = append(members, n)
		}
	}
	// Stop all writers first, so that only the resets could change something.
	for _, n := range members {
		must(t, n, "sh", "-c", "systemctl stop kubelet; pkill -9 -f '^kube-(apiserver|controller-manager|scheduler)'; true")
	}
	// etcd itself writes when a lease expires. Those of the API servers expire
	// after 15 s.
	_, leases, _ := strings.Cut(etcdctl(t, x.first, "lease", "list"), "\n")
	for id := range strings.FieldsSeq(leases) {
		o := run(t, x.first, etcdctlCommand("lease", "revoke", id)...)
		if o.code != 0 && !strings.Contains(o.stderr, "requested lease not found") { // it has expired meanwhile
			t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
	}
	before := x.fingerprints(t)
	if !strings.Contains(before["etcd-1"].Files, "member/snap/db") || before["etcd-1"].Hash == "" {
		t.Fatalf("there is no data in %+v", before)
	}
	var running sync.WaitGroup
	for _, n := range members {
		running.Go(func() {
			o := hactl(t, n, "reset", "--force")
			if o.code != 0 {
				t.Errorf("%s: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
			}
			t.Logf("the reset of %s took %.1f s\n%s", n.Name(), o.took.Seconds(), o.stdout)
		})
	}
	running.Wait()
	if diff := cmp.Diff(before, x.fingerprints(t)); diff != "" {
		t.Errorf("the resets changed etcd: -before +after\n%s", diff)
	}
	for _, n := range members {
		want := "" // only the user's credentials and a record that etcd is external
		if n.Role() == nodes.ControlPlane {
			want = "/etc/kubernetes/pki/apiserver-etcd-client.crt\n/etc/kubernetes/pki/apiserver-etcd-client.key\n/etc/kubernetes/pki/etcd/ca.crt\n/var/lib/kubelet/hactl-reset.yaml"
		}
		left := must(t, n, "sh", "-c", "find /etc/kubernetes/manifests /etc/kubernetes/*.conf /etc/kubernetes/pki /var/lib/kubelet /var/lib/etcd/member -type f 2>/dev/null | sort")
		if diff := cmp.Diff(want, left); diff != "" {
			t.Errorf("left on %s: -want +got\n%s", n.Name(), diff)
		}
	}
	healthyMembers(t, x.first, "etcd-1", "etcd-2", "etcd-3")
}

// hostsLost powers one etcd host off and removes another one.
func (x *external) hostsLost(t *testing.T) {
	if err := x.lab.Node("etcd-3").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.page.section(t, "Replace a lost etcd host")
	healthyMembers(t, x.first, "etcd-1", "etcd-2")
	x.page.section(t, "Remove an etcd host")
	healthyMembers(t, x.first, "etcd-1")
}
