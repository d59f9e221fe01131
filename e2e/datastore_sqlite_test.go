//go:build linux && e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestSQLite runs a cluster on SQLite. The subtests run in order.
func TestSQLite(t *testing.T) {
	t.Parallel()
	lab := withKine(t, nodes.Options{Name: "sqlite", ControlPlanes: 2, Workers: 1})
	s := &sqliteTest{lab: lab, cp: lab.Node("cp-1"), page: openPage(t, lab, "datastores.md")}
	s.forgets(t)
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Init", s.init}, {"Join", s.join}, {"PowerCut", s.powerCut}, {"Again", s.again}, {"Reset", s.reset},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type sqliteTest struct {
	lab  *nodes.Lab
	cp   *nodes.Node
	page *page
}

// forgets puts a file system over the data that loses what was not synced when the power is cut.
func (s *sqliteTest) forgets(t *testing.T) {
	forgetful, err := build.Forgetful(t.Context(), build.Options{Progress: os.Stderr})
	if err == nil {
		err = s.cp.CopyTo(t.Context(), forgetful, "/usr/local/bin/forgetful", 0o755)
	}
	unit := strings.NewReplacer("/var/lib/etcd", "/var/lib/kine", "Before=", "Before=hactl-kine.service ").Replace(forgetfulUnit)
	if err == nil {
		err = s.cp.WriteFile(t.Context(), "/etc/systemd/system/forgetful.service", []byte(unit), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	must(t, s.cp, "sh", "-c", "mkdir -m 700 /var/lib/kine && systemctl enable --now forgetful")
}

func (s *sqliteTest) init(t *testing.T) {
	must(t, s.cp, "mv", "/usr/local/bin/kine", "/root/kine")
	if o := hactl(t, s.cp, "init", "--datastore", "sqlite"); o.code != 3 || !strings.Contains(o.stderr, "kine is not installed") {
		t.Errorf("without kine: exit code %d\n%s", o.code, o.stderr)
	}
	must(t, s.cp, "mv", "/root/kine", "/usr/local/bin/kine")
	before := machineFiles(t, s.cp)
	mustHactl(t, s.cp, "init", "--datastore", "sqlite", "--dry-run")
	if after := machineFiles(t, s.cp); fmt.Sprint(before) != fmt.Sprint(after) {
		t.Error("the dry run changed something")
	}
	s.page.section(t, "SQLite")
	network(t, s.lab)
	s.page.section(t, "Check the datastore")
	checkSandbox(t, s.cp, "hactl-kine.service")
	if ports := must(t, s.cp, "ss", "-Hltn", "sport = :2379 or sport = :2381 or sport = :8080"); strings.Count(ports, "\n") != 1 || strings.Count(ports, " 127.0.0.1:23") != 2 {
		t.Errorf("kine listens elsewhere, too:\n%s", ports)
	}
	if o := run(t, s.cp, "curl", "-sk", "https://127.0.0.1:2379/"); o.code == 0 {
		t.Error("kine answers without a client certificate")
	}
	flags := must(t, s.cp, "grep", "-o", "etcd-.*", "/etc/kubernetes/manifests/kube-apiserver.yaml")
	if want := "etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt\netcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt\netcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key\netcd-servers=https://127.0.0.1:2379"; flags != want {
		t.Errorf("the API server has other flags than with etcd:\n%s", flags)
	}
	mustHactl(t, s.cp, "certs", "renew", "all")
	mustHactl(t, s.cp, "upgrade", "plan")
	if o := hactl(t, s.cp, "etcd", "snapshot", "save", "--plain"); o.code != 2 || !strings.Contains(o.stderr, "hactl datastore dump") {
		t.Errorf("a snapshot of etcd: exit code %d\n%s", o.code, o.stderr)
	}
}

// join lets a worker join, and refuses a control plane at once.
func (s *sqliteTest) join(t *testing.T) {
	command := strings.Fields(must(t, s.cp, "hactl", "token", "create", "--print-join-command"))
	o := run(t, s.lab.Node("cp-2"), append(command, "--control-plane")...)
	if o.code != 3 || !strings.Contains(o.stderr, "hactl datastore migrate --to etcd") || o.took > budget.Time(3*time.Second) {
		t.Errorf("a second control plane: exit code %d after %.1f s\n%s", o.code, o.took.Seconds(), o.stderr)
	}
	must(t, s.lab.Node("worker-1"), command...)
	network(t, s.lab)
}

// writing writes ConfigMaps without a pause, and notes each that was acknowledged.
const writing = `i=0; while i=$((i+1)); do kubectl create configmap w-$i --from-literal=n=$i >/dev/null 2>&1 && echo w-$i || exit 0; done`

// powerCut cuts the power under a writer. What was acknowledged must be there.
func (s *sqliteTest) powerCut(t *testing.T) {
	worker := s.lab.Node("worker-1")
	copyFile(t, s.cp, "/etc/kubernetes/admin.conf", worker, "/root/admin.conf")
	c, err := worker.Command(t.Context(), "env", "KUBECONFIG=/root/admin.conf", "timeout", "60", "sh", "-c", writing)
	if err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	c.Stdout = &said
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "some writes", func() (bool, string) {
		names := kubectl(t, s.cp, "get", "configmap", "-o", "name")
		return strings.Count(names, "/w-") > 20, names
	})
	if err := s.cp.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.cp.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // the writer ends with its first failure
	began := time.Now()
	var names string
	eventually(t, 2*time.Minute, "the API to answer", func() (bool, string) {
		o := run(t, s.cp, "env", admin, "kubectl", "get", "configmap", "-o", "name")
		names = o.stdout
		return o.code == 0, o.stderr
	})
	acknowledged := strings.Fields(said.String())
	for _, name := range acknowledged {
		if !strings.Contains(names, "/"+name+"\n") {
			t.Errorf("%s was acknowledged and is lost", name)
		}
	}
	t.Logf("all %d acknowledged writes are there; the API answered %.1f s after the boot", len(acknowledged), time.Since(began).Seconds())
}

// again runs init with another datastore: the data stays where it is.
func (s *sqliteTest) again(t *testing.T) {
	o := mustHactl(t, s.cp, "init", "--pod-network-cidr", podCIDR, "--datastore", "postgres", "--datastore-endpoint", "db.example.com", "--datastore-user", "hactl")
	for _, ignored := range []string{`datastore.type "postgres" is ignored`, `datastore.endpoint "db.example.com" is ignored`, `datastore.user "hactl" is ignored`} {
		if !strings.Contains(o.stderr+o.stdout, ignored) {
			t.Errorf("no warning %s in\n%s", ignored, o.stderr)
		}
	}
}

func (s *sqliteTest) reset(t *testing.T) {
	o := mustHactl(t, s.cp, "reset", "--force")
	if must(t, s.cp, "sh", "-c", "ls /var/lib/kine/backup-*/state.db") == "" || !strings.Contains(o.stdout, "rm -r /var/lib/kine/backup-") {
		t.Errorf("the data is not kept:\n%s", o.stdout)
	}
	if o := run(t, s.cp, "sh", "-c", "ls /etc/kubernetes/kine.env /etc/systemd/system/hactl-kine.service /var/lib/kine/state.db*; pgrep kine"); o.stdout != "" {
		t.Errorf("left over: %s", o.stdout)
	}
	mustHactl(t, s.cp, "init", "--pod-network-cidr", podCIDR)
}
