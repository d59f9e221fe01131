//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestDisasters lets one disaster after the other happen to three control planes under load,
// in an order and to machines that the seed chooses. Each time, an operator runs `hactl recover`
// and what that says.
func TestDisasters(t *testing.T) {
	forgetful, err := build.Forgetful(t.Context(), build.Options{Progress: os.Stderr})
	if err != nil {
		t.Fatal(err)
	}
	lab := start(t, nodes.Options{Name: "disasters", ControlPlanes: 3, LoadBalancers: 1})
	if err := lab.Install(t.Context(), forgetful, "/usr/local/bin/forgetful", 0o755); err != nil {
		t.Fatal(err)
	}
	d := &disasters{lab: lab, random: seededOr(t, uint64(rand.Uint32())), planes: lab.Nodes()[:3]}
	each(t, d.planes, func(n *nodes.Node) error {
		if err := n.WriteFile(t.Context(), "/etc/systemd/system/forgetful.service", []byte(forgetfulUnit), 0o644); err != nil {
			return err
		}
		_, err := n.Run(t.Context(), "systemctl", "enable", "--now", "forgetful")
		return err
	})
	d.init(t)
	network(t, lab)
	for _, n := range d.planes[1:] {
		mustJoin(t, n, d.joins)
	}
	if t.Failed() {
		return
	}
	d.write(t)
	d.informer = startReflector(t, lab, d.planes[0])
	list := []disaster{
		{"PowerCut", d.powerCut, d.obey}, {"UnreadableDisk", d.unreadableDisk, d.obey},
		{"AlteredDatabase", d.alteredDatabase, d.obey}, {"NoCertificates", d.noCertificates, d.joinAgain},
	}
	d.random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	for _, x := range list {
		d.random.Shuffle(len(d.planes), func(i, j int) { d.planes[i], d.planes[j] = d.planes[j], d.planes[i] })
		if !t.Run(x.name, func(t *testing.T) { d.survive(t, x) }) {
			return
		}
	}
}

// init creates the cluster. With the second seed, the log of etcd is not in its data.
func (d *disasters) init(t *testing.T) {
	if os.Getenv("HACTL_SEED") != "2" {
		d.joins = initialized(t, d.lab)
		return
	}
	text := fmt.Sprintf("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: %s\nnetworking: {podSubnet: %s}\n"+
		"etcd: {local: {extraArgs: [{name: wal-dir, value: /var/lib/etcd/wal}]}}\n", d.lab.Endpoint(), podCIDR)
	if err := d.planes[0].WriteFile(t.Context(), initFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	result(t, mustHactl(t, d.planes[0], "init", "--config", initFile, "--upload-certs", "-o", "json").stdout, &d.joins)
}

type disaster struct {
	name           string
	happen, repair func(*testing.T)
}

type disasters struct {
	lab    *nodes.Lab
	random *rand.Rand
	planes []*nodes.Node // in the order of the present disaster; the operator is on the first
	joins  initResult
	acks   acks
	// informer has watched since before the first disaster.
	informer *reflected
}

// acks are the objects whose creation was confirmed, and when.
type acks struct {
	mu    sync.Mutex
	names []string
	times []time.Time
}

// Write reads the output of ackScript.
func (a *acks) Write(lines []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name := range strings.FieldsSeq(string(lines)) {
		a.names, a.times = append(a.names, name), append(a.times, time.Now())
	}
	return len(lines), nil
}

// after returns how long after a time a write was confirmed, and all that were confirmed.
func (a *acks) after(began time.Time) (time.Duration, []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, at := range a.times {
		if at.After(began) {
			return at.Sub(began), slices.Clone(a.names)
		}
	}
	return 0, nil
}

// write starts a client on the load balancer's machine, which stays on.
func (d *disasters) write(t *testing.T) {
	n := d.lab.Node("lb-1")
	for _, file := range []string{"/etc/kubernetes/admin.conf", pkiDir + "/ca.crt"} {
		copyFile(t, d.planes[0], file, n, file)
	}
	c, err := n.Command(t.Context(), "sh", "-c", ackScript, "sh", d.lab.Endpoint(), writeLimit())
	if err != nil {
		t.Fatal(err)
	}
	c.Stdout = &d.acks
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // it ends with the context
}

func (d *disasters) survive(t *testing.T, x disaster) {
	time.Sleep(5 * time.Second) // for some writes
	x.happen(t)
	began := time.Now()
	x.repair(t)
	var back time.Duration
	var written []string
	eventually(t, max(time.Second, 90*time.Second-time.Since(began)), "a confirmed write", func() (bool, string) {
		back, written = d.acks.after(began)
		return written != nil, ""
	})
	eventually(t, max(time.Second, 5*time.Minute-time.Since(began)), "a healthy cluster", func() (bool, string) {
		_, o := statusOf(t, d.planes[0])
		return o.code == 0, o.stdout
	})
	t.Logf("%s, operator on %s: writes %.1f s after the machines were back, healthy after %.1f s", x.name, d.planes[0].Name(), back.Seconds(), time.Since(began).Seconds())
	if back > budget.Time(90*time.Second) {
		t.Error("too long")
	}
	healthyMembers(t, d.planes[0], "cp-1", "cp-2", "cp-3")
	there := map[string]bool{}
	for name := range strings.FieldsSeq(kubectl(t, d.planes[0], "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}")) {
		there[name] = true
	}
	lost := slices.DeleteFunc(written, func(name string) bool { return there[name] })
	t.Logf("%d of %d confirmed writes are lost", len(lost), len(written))
	if len(lost) > 0 {
		t.Errorf("lost: %v", lost)
	}
}

// obey runs hactl recover, and the replacement of this member if it says so.
func (d *disasters) obey(t *testing.T) {
	n := d.planes[0]
	o := hactl(t, n, "recover", "--yes")
	t.Logf("recover: exit code %d after %.1f s\n%s%s", o.code, o.took.Seconds(), o.stderr, o.stdout)
	if replace := "hactl etcd member replace " + n.Name(); strings.Contains(o.stderr, replace) {
		eventually(t, 2*time.Minute, replace, func() (bool, string) { // it says that the other members may need a moment
			o := hactl(t, n, strings.Fields(replace)[1:]...)
			t.Logf("replace: exit code %d after %.1f s", o.code, o.took.Seconds())
			return o.code == 0, o.stderr
		})
	}
	d.informer.current(t)
}

func (d *disasters) off(t *testing.T, list []*nodes.Node) {
	each(t, list, func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
}

// on boots machines, and restores the routes of the pod network.
func (d *disasters) on(t *testing.T, list []*nodes.Node) {
	each(t, list, func(n *nodes.Node) error { return n.Boot(t.Context()) })
	if err := d.lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
}

// powerCut loses what was not synced.
func (d *disasters) powerCut(t *testing.T) {
	for _, n := range d.planes {
		must(t, n, "sh", "-c", "cd /var/lib/etcd && echo here > unsynced && echo here > synced && sync synced && grep here unsynced")
	}
	d.off(t, d.planes)
	d.on(t, d.planes)
	for _, n := range d.planes {
		must(t, n, "sh", "-c", "cd /var/lib/etcd && grep here synced && ! grep here unsynced && rm synced unsynced")
	}
}

// unreadableDisk is a power cut after which one database cannot be read.
func (d *disasters) unreadableDisk(t *testing.T) {
	d.off(t, d.planes)
	d.on(t, d.planes[:1])
	damage(t, d.planes[0])
	d.on(t, d.planes[1:])
}

// alteredDatabase changes a value in the data of one member, which stays readable.
func (d *disasters) alteredDatabase(t *testing.T) {
	n := d.planes[0]
	etcdctl(t, n, "put", "/altered", strings.Repeat("GENUINE-", 10))
	must(t, n, "sh", "-c", `sleep 1; systemctl stop kubelet; pkill -9 -x etcd; sleep 1
		LC_ALL=C sed -i s/GENUINE-/ALTERED-/g /var/lib/etcd/member/snap/db && grep -q ALTERED- /var/lib/etcd/member/snap/db; systemctl start kubelet`)
}

// noCertificates removes them from all machines but one. These lose their power one after the
// other, so that the remaining member has every write.
func (d *disasters) noCertificates(t *testing.T) {
	last := time.Now()
	for _, n := range d.planes[1:] {
		eventually(t, 30*time.Second, "a confirmed write", func() (bool, string) {
			_, written := d.acks.after(last)
			return written != nil, ""
		})
		must(t, n, "rm", "-r", pkiDir)
		d.off(t, []*nodes.Node{n})
		last = time.Now()
	}
	d.on(t, d.planes[1:])
}

// joinAgain recovers the cluster where there are certificates, and lets the others join again.
func (d *disasters) joinAgain(t *testing.T) {
	left, others := d.planes[0], d.planes[1:]
	if o := hactl(t, others[0], "recover", "--yes"); o.code != 5 || !strings.Contains(o.stderr, "a control plane that has them") {
		t.Errorf("recover without certificates: exit code %d\n%s%s", o.code, o.stderr, o.stdout)
	}
	recovered := mustHactl(t, left, "recover", "--yes")
	t.Logf("recover took %.1f s\n%s%s", recovered.took.Seconds(), recovered.stderr, recovered.stdout)
	d.informer.current(t)
	for _, n := range others {
		mustHactl(t, n, "reset", "--force")
		if remove := "hactl node remove " + n.Name(); strings.Contains(recovered.stdout, remove) {
			mustHactl(t, left, strings.Fields(remove)[1:]...)
		}
		t.Logf("%s joined in %.1f s", n.Name(), mustJoin(t, n, d.joins).took.Seconds())
	}
	if err := d.lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
}
