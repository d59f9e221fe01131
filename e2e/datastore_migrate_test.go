//go:build linux && e2e

package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// limitPause is how long the API may refuse writes while its data moves.
const limitPause = 20 * time.Second

// TestMigrate moves a cluster from SQLite to etcd, and lets two other control planes join. The
// subtests run in order.
func TestMigrate(t *testing.T) {
	t.Parallel()
	lab := withKine(t, nodes.Options{Name: "migrate", ControlPlanes: 3, LoadBalancers: 1})
	m := &migrateTest{lab: lab, cp: lab.Node("cp-1"), page: openPage(t, lab, "datastores.md")}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Init", m.init}, {"Dump", m.dump}, {"Space", m.space}, {"Move", m.move}, {"Join", m.join},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type migrateTest struct {
	lab  *nodes.Lab
	cp   *nodes.Node
	page *page
}

func (m *migrateTest) init(t *testing.T) {
	mustHactl(t, m.cp, "init", "--datastore", "sqlite", "--pod-network-cidr", podCIDR, "--control-plane-endpoint", m.lab.Endpoint())
	network(t, m.lab)
	kubectl(t, m.cp, "create", "configmap", "before")
}

// secondKine runs another kine with an empty database.
const secondKine = `set -e
cd /etc/kubernetes/pki
systemd-run --quiet --unit=second-kine kine --listen-address=127.0.0.1:2479 --metrics-bind-address=0 --endpoint='sqlite:///root/second.db?_journal_mode=WAL&_busy_timeout=30000&_txlock=immediate' \
  --server-cert-file=$PWD/etcd/server.crt --server-key-file=$PWD/etcd/server.key --trusted-ca-file=$PWD/etcd/ca.crt
until ss -Hltn | grep -q 127.0.0.1:2479; do sleep 0.1; done
echo correct-horse-battery-staple > /root/passphrase`

// dump saves the data of SQLite, and loads it into another datastore.
func (m *migrateTest) dump(t *testing.T) {
	must(t, m.cp, "sh", "-c", secondKine)
	m.page.section(t, "Dump and load")
	if mode := must(t, m.cp, "stat", "-c", "%a", "/root/monday.snapshot"); strings.TrimSpace(mode) != "600" {
		t.Errorf("the snapshot has mode %s", mode)
	}
	load := []string{"datastore", "load", "/root/monday.snapshot", "--passphrase-file", "/root/passphrase"}
	if o := mustHactl(t, m.cp, append(load, "--etcd-endpoints", "https://127.0.0.1:2479", "-o", "json")...); !strings.Contains(o.stdout, `"loaded":0`) && !strings.Contains(o.stdout, `"loaded": 0`) {
		t.Errorf("loaded again: %s", o.stdout)
	}
	kubectl(t, m.cp, "create", "configmap", "later")
	if o := hactl(t, m.cp, load...); o.code != 5 || !strings.Contains(o.stderr, "the datastore has the data of a cluster") {
		t.Errorf("into the datastore of the cluster: exit code %d\n%s", o.code, o.stderr)
	}
	must(t, m.cp, "systemctl", "stop", "second-kine")
}

// stacked checks that the node is a control plane with etcd, for hactl and for kubeadm.
func (m *migrateTest) stacked(t *testing.T) {
	t.Helper()
	if left := run(t, m.cp, "sh", "-c", "ls -d /etc/kubernetes/kine.env /etc/kubernetes/.kine* /etc/systemd/system/hactl-kine.service /var/lib/hactl/migration; pgrep kine"); left.stdout != "" {
		t.Errorf("left over:\n%s", left.stdout)
	}
	if c := kubectl(t, m.cp, "get", "configmap", "-n", "kube-system", "kubeadm-config", "-o", "yaml"); !strings.Contains(c, "local:") || strings.Contains(c, "external:") {
		t.Errorf("kubeadm-config:\n%s", c)
	}
	if o := hactl(t, m.cp, "datastore", "migrate", "--to", "etcd", "-o", "json"); o.code != 0 || !strings.Contains(strings.ReplaceAll(o.stdout, " ", ""), `"unchanged":true`) {
		t.Errorf("once more: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

// space fills the disk for etcd: the migration is refused, and nothing stops.
func (m *migrateTest) space(t *testing.T) {
	must(t, m.cp, "sh", "-c", "mkdir -p /var/lib/etcd && mount -t tmpfs -o size=100m tmpfs /var/lib/etcd")
	before := must(t, m.cp, "pgrep", "-x", "kube-apiserver|kubelet|kine")
	for _, dryRun := range []string{"--dry-run", "--dry-run=false"} {
		o := hactl(t, m.cp, "datastore", "migrate", "--to", "etcd", dryRun)
		if o.code != 3 || !strings.Contains(o.stderr, "/var/lib/etcd has not enough space for the data") {
			t.Errorf("with a full disk and %s: exit code %d\n%s", dryRun, o.code, o.stderr)
		}
	}
	if after := must(t, m.cp, "pgrep", "-x", "kube-apiserver|kubelet|kine"); after != before {
		t.Errorf("something was restarted: the processes were\n%s\nand are\n%s", before, after)
	}
	must(t, m.cp, "umount", "/var/lib/etcd")
}

// stored is the resource version of an object and the hash of all that it has.
type stored struct {
	version int64
	sum     [sha256.Size]byte
}

// objects returns the objects that hardly change by themselves.
func (m *migrateTest) objects(t *testing.T) map[string]stored {
	t.Helper()
	var list struct{ Items []json.RawMessage }
	text := kubectl(t, m.cp, "get", "namespaces,configmaps,secrets,serviceaccounts,services,clusterroles,customresourcedefinitions,daemonsets.apps", "-A", "-o", "json")
	err := json.Unmarshal([]byte(text), &list)
	all := map[string]stored{}
	for _, item := range list.Items {
		var o metav1.PartialObjectMetadata
		version := int64(0)
		if err == nil {
			err = json.Unmarshal(item, &o)
		}
		if err == nil {
			version, err = strconv.ParseInt(o.ResourceVersion, 10, 64)
		}
		all[o.Kind+"/"+o.Namespace+"/"+o.Name+"/"+string(o.UID)] = stored{version, sha256.Sum256(item)}
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// configMaps returns the URL of those in namespace default, and a client for a control plane.
func (m *migrateTest) configMaps(t *testing.T, limit time.Duration) (string, *http.Client) {
	t.Helper()
	data, err := m.cp.ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
	if err != nil {
		t.Fatal(err)
	}
	c, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		t.Fatal(err)
	}
	c.Dial, c.Timeout = m.lab.Dial, limit
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	return "https://" + m.cp.Address().String() + ":6443/api/v1/namespaces/default/configmaps", client
}

// createMany creates ConfigMaps as fast as the API server stores them.
func (m *migrateTest) createMany(t *testing.T, count int) {
	t.Helper()
	url, client := m.configMaps(t, time.Minute)
	began, content := time.Now(), strings.Repeat("x", 1500)
	var running errgroup.Group
	running.SetLimit(16)
	for i := range count {
		running.Go(func() error {
			object := fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"many-%d"},"data":{"x":%q}}`, i, content)
			// An overloaded API server may restart.
			var err error
			for range 20 {
				var r *http.Response
				if r, err = client.Post(url, "application/json", strings.NewReader(object)); err == nil {
					_, _ = io.Copy(io.Discard, r.Body)
					_ = r.Body.Close()
					if r.StatusCode == http.StatusCreated || r.StatusCode == http.StatusConflict {
						return nil
					}
					err = errors.New(r.Status)
				}
				time.Sleep(time.Second)
			}
			return err
		})
	}
	if err := running.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d objects were created in %.0f s", count, time.Since(began).Seconds())
}

const leasedEvent = `{apiVersion: v1, kind: Event, metadata: {name: leased}, involvedObject: {kind: ConfigMap, name: before, namespace: default}, reason: Test}`

// move migrates under a writer, and with watches.
func (m *migrateTest) move(t *testing.T) {
	count, lifetime := 300, "20"
	if soak() {
		count, lifetime = 20_000, "60"
	}
	m.createMany(t, count)
	must(t, m.cp, "env", admin, "sh", "-c", "echo '"+leasedEvent+"' | kubectl create -f -")
	old := strings.TrimSpace(kubectl(t, m.cp, "get", "configmap", "before", "-o", "jsonpath={.metadata.resourceVersion}"))
	w := startWriter(t, m.cp, m.cp.Address().String()+":6443")
	before := m.objects(t)
	etcdctl(t, m.cp, "put", "/registry/short", "x", "--lease="+strings.Fields(etcdctl(t, m.cp, "lease", "grant", lifetime))[1])
	m.page.section(t, "Move to etcd")
	var n, gap int
	var at string
	if _, err := fmt.Sscan(w.wait(), &n, &gap, &at); err != nil {
		t.Fatal(err)
	}
	t.Logf("with %d objects, the API accepted no writes for %.1f s; %d writes", count, float64(gap)/1000, n)
	if time.Duration(gap)*time.Millisecond > budget.Time(limitPause) {
		t.Errorf("the limit is %s", budget.Time(limitPause))
	}
	m.stacked(t)
	after, later := m.objects(t), 0
	for name, was := range before {
		switch now := after[name]; {
		case now.version > was.version:
			later++
		case now != was:
			t.Errorf("%s had the resource version %d and the hash %x, and has %d and %x", name, was.version, was.sum, now.version, now.sum)
		}
	}
	if len(before) < count || later > 20 {
		t.Errorf("%d objects were there, and %d have changed", len(before), later)
	}
	if o := run(t, m.cp, "env", admin, "timeout", "10", "kubectl", "get", "--raw", "/api/v1/namespaces/default/configmaps?watch=1&resourceVersion="+old); !strings.Contains(o.stdout+o.stderr, "410") && !strings.Contains(o.stdout+o.stderr, "too old resource version") {
		t.Errorf("a watch from resource version %s: exit code %d\n%.300s%s", old, o.code, o.stdout, o.stderr)
	}
	m.expires(t)
	eventually(t, 2*time.Minute, "a healthy status", func() (bool, string) {
		o := hactl(t, m.cp, "status")
		return o.code == 0, o.stdout + o.stderr
	})
	if o := run(t, m.cp, "kubeadm", "certs", "check-expiration"); o.code != 0 || !strings.Contains(o.stdout, "etcd-peer") {
		t.Errorf("kubeadm certs check-expiration: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

// expires checks that what had a lifetime still has one.
func (m *migrateTest) expires(t *testing.T) {
	t.Helper()
	var event struct{ Kvs []struct{ Lease int64 } }
	text := etcdctl(t, m.cp, "get", "/registry/events/default/leased", "-w", "json")
	if err := json.Unmarshal([]byte(text), &event); err != nil || len(event.Kvs) != 1 {
		t.Fatalf("%v in %s", err, text)
	}
	if lease := etcdctl(t, m.cp, "lease", "timetolive", fmt.Sprintf("%x", event.Kvs[0].Lease)); !strings.Contains(lease, "granted with TTL(3") {
		t.Errorf("the event has the lease: %s", lease)
	}
	eventually(t, 2*time.Minute, "the end of a short lifetime", func() (bool, string) {
		text := etcdctl(t, m.cp, "get", "/registry/short")
		return text == "", text
	})
}

// join lets the other control planes join.
func (m *migrateTest) join(t *testing.T) {
	m.page.section(t, "Add control planes")
	healthyMembers(t, m.cp, "cp-1", "cp-2", "cp-3")
	if o := hactl(t, m.cp, "diff"); o.code != 0 {
		t.Errorf("the node differs from the configuration: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}
