//go:build linux && e2e

package e2e

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	databasePassword = `s3cret/of:the@database "$HOME"`
	databaseDir      = "/etc/kubernetes/database"
)

// databaseScript installs both servers on a node, with a CA of their own, and creates the same
// user with an empty database in each.
const databaseScript = `set -e
tar -C / -xf /root/databases.tar; rm /root/databases.tar; cd /root
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -days 9 -subj /CN=database-ca 2>/dev/null
openssl req -newkey rsa:2048 -nodes -keyout db.key -out db.csr -subj /CN=db.example.com 2>/dev/null
echo subjectAltName=DNS:db.example.com > db.ext
openssl x509 -req -in db.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -extfile db.ext -out db.crt 2>/dev/null
for owner in postgres mysql; do
	install -d -o $owner -m 700 /srv/$owner
	install -o $owner -m 600 db.crt db.key ca.crt /srv/$owner
done
pg=$(ls -d /etc/postgresql/*/main)
cat >> $pg/postgresql.conf <<EOF
listen_addresses = '*'
ssl = on
ssl_cert_file = '/srv/postgres/db.crt'
ssl_key_file = '/srv/postgres/db.key'
EOF
echo "hostssl all hactl 10.77.0.0/24 scram-sha-256" >> $pg/pg_hba.conf
cat > /etc/mysql/mariadb.conf.d/99-lab.cnf <<EOF
[mariadbd]
bind-address = 0.0.0.0
ssl_cert = /srv/mysql/db.crt
ssl_key = /srv/mysql/db.key
ssl_ca = /srv/mysql/ca.crt
require_secure_transport = ON
auto_increment_increment = 2
EOF
cd /; systemctl daemon-reload; systemctl start postgresql@$(ls /etc/postgresql)-main mariadb
su postgres -c psql <<EOF
create role hactl login password '$1';
create database kubernetes owner hactl;
EOF
mariadb <<EOF
create user hactl identified by '$1';
create database kubernetes;
grant all on kubernetes.* to hactl;
EOF`

// table prints a checksum of the cluster's data in PostgreSQL.
const table = `cd /; su postgres -c "psql -At kubernetes -c 'select count(*), max(id), sum(hashtext(name)) from kine'"`

// TestPostgres runs several control planes on PostgreSQL. The subtests run in order.
func TestPostgres(t *testing.T) {
	t.Parallel()
	lab := startBalanced(t, nodes.Options{Name: "postgres", EtcdHosts: 1})
	d := startDatabases(t, lab)
	d.page = openPage(t, lab, "datastores.md")
	prerequisite(t, "Init", d.init)
	t.Run("Secrets", d.secrets)
	t.Run("PowerCut", d.powerCut)
	t.Run("Outage", d.outage)
	t.Run("Restart", d.restart)
	t.Run("Everything", func(t *testing.T) { everything(t, lab, lab.Node("cp-1"), 90*time.Second) })
	t.Run("Kubeadm", d.kubeadm)
	t.Run("Reset", d.reset)
}

// TestMariaDB runs one control plane on MariaDB.
func TestMariaDB(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "mariadb", ControlPlanes: 1, EtcdHosts: 1})
	prerequisite(t, "Init", startDatabases(t, lab).mariadb)
	everything(t, lab, lab.Node("cp-1"), 90*time.Second)
}

// startDatabases starts both servers on etcd-1, and prepares cp-1 to use them.
func startDatabases(t *testing.T, lab *nodes.Lab) *databaseTest {
	t.Helper()
	databases, err := build.Databases(t.Context(), build.Options{Progress: os.Stderr})
	if err != nil {
		t.Fatal(err)
	}
	installKine(t, lab)
	d := &databaseTest{lab: lab, server: lab.Node("etcd-1")}
	if err := d.server.CopyTo(t.Context(), databases, "/root/databases.tar", 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, d.server, "sh", "-c", databaseScript, "sh", databasePassword)
	for _, n := range lab.Nodes() {
		must(t, n, "sh", "-c", "echo "+d.server.Address().String()+" db.example.com >> /etc/hosts")
	}
	d.files(t, lab.Node("cp-1"))
	return d
}

type databaseTest struct {
	lab    *nodes.Lab
	server *nodes.Node
	page   *page
}

// files gives a node what it needs to log in.
func (d *databaseTest) files(t *testing.T, n *nodes.Node) {
	t.Helper()
	copyFile(t, d.server, "/root/ca.crt", n, databaseDir+"/ca.crt")
	if err := n.WriteFile(t.Context(), databaseDir+"/password", []byte(databasePassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (d *databaseTest) init(t *testing.T) {
	began := time.Now()
	d.page.section(t, "PostgreSQL, MySQL and MariaDB")
	t.Logf("init and two joins took %.1f s", time.Since(began).Seconds())
	network(t, d.lab)
	for _, n := range d.controlPlanes() {
		eventually(t, 30*time.Second, "a healthy status", func() (bool, string) {
			o := hactl(t, n, "status")
			return o.code == 0 && strings.Contains(o.stdout, "postgres"), o.stdout + o.stderr
		})
	}
	// A change through one control plane reaches a watch on another.
	writer, watcher := d.lab.Node("cp-2"), d.lab.Node("cp-3")
	const changed = `f=$(mktemp); kubectl --server=https://$0:6443 get configmap seen -w -o name > $f & sleep 3
before=$(wc -l < $f); began=$(date +%s%3N); kubectl --server=https://$1:6443 annotate configmap seen now=$began >/dev/null
while [ $(wc -l < $f) = $before ]; do sleep 0.01; done; kill %1; echo $(($(date +%s%3N)-began))`
	kubectl(t, writer, "create", "configmap", "seen")
	t.Logf("a change was seen on another control plane %s ms after kubectl started", must(t, writer, "env", admin, "timeout", "30", "bash", "-c", changed, watcher.Address().String(), writer.Address().String()))
}

// secrets searches for the password where others could see it.
func (d *databaseTest) secrets(t *testing.T) {
	cp := d.lab.Node("cp-2")
	dry := hactl(t, d.lab.Node("cp-1"), "init", "--config", "/root/cluster.yaml", "--dry-run", "-o", "json")
	if dry.code != 0 {
		t.Errorf("the dry run: exit code %d\n%s", dry.code, dry.stderr)
	}
	places := map[string]string{
		"the arguments":   must(t, cp, "sh", "-c", "cat /proc/[0-9]*/cmdline | tr '\\0' ' '"),
		"the journal":     must(t, cp, "journalctl", "-o", "cat", "--no-pager"),
		"the ConfigMaps":  kubectl(t, cp, "get", "configmaps", "-A", "-o", "yaml"),
		"the pods":        kubectl(t, cp, "get", "pods", "-A", "-o", "yaml"),
		"the dry run":     dry.stdout + dry.stderr,
		"the open files":  must(t, cp, "sh", "-c", "find /etc /var/lib/hactl -type f -perm /077 -exec cat {} + 2>/dev/null; true"),
		"the state of it": must(t, cp, "systemctl", "show", "hactl-kine"),
	}
	for place, text := range places {
		if strings.Contains(text, "s3cret") {
			t.Errorf("%s have the password", place)
		}
	}
	if !strings.Contains(places["the arguments"], "kine") || !strings.Contains(places["the ConfigMaps"], "db.example.com") {
		t.Error("the search does not find what must be there")
	}
}

// controlPlanes are those that init has made.
func (d *databaseTest) controlPlanes() []*nodes.Node { return d.lab.Nodes()[:3] }

// powerCut cuts the power of one control plane under a writer.
func (d *databaseTest) powerCut(t *testing.T) {
	limit := budget.Time(1500 * time.Millisecond)
	first, cp := d.lab.Node("cp-1"), d.lab.Node("cp-2")
	w := startWriterOf(t, cp, d.lab.Endpoint(), newObjects)
	if err := first.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	moreWrites(t, cp, 200)
	if o := hactl(t, cp, "status"); o.code != 1 || !strings.Contains(o.stdout, "cp-1: its API server") {
		t.Errorf("with a lost control plane: exit code %d\n%s", o.code, o.stdout)
	}
	if n, gap, _ := w.result(); gap > limit || n < 100 {
		t.Errorf("after the loss of a control plane, the longest gap between %d writes was %s, want at most %s", n, gap, limit)
	}
	nothingLost(t, cp)
	if err := first.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.recovers(t, time.Now())
}

// moreWrites waits until so many more writes of new objects are acknowledged.
func moreWrites(t *testing.T, n *nodes.Node, count int) {
	t.Helper()
	const grow = `until=$(($(wc -l <$0)+$1)); while [ $(wc -l <$0) -lt $until ]; do sleep 0.1; done`
	must(t, n, "timeout", "120", "sh", "-c", grow, acknowledgedWrites, strconv.Itoa(count))
}

// nothingLost checks that all writes are there that a writer of new objects got acknowledged.
func nothingLost(t *testing.T, n *nodes.Node) {
	t.Helper()
	names := kubectl(t, n, "get", "configmap", "-o", "name") + "\n"
	acknowledged := strings.Fields(must(t, n, "cat", acknowledgedWrites))
	for _, name := range acknowledged {
		if !strings.Contains(names, "/"+name+"\n") {
			t.Errorf("%s was acknowledged and is lost", name)
		}
	}
	t.Logf("all %d acknowledged writes are there", len(acknowledged))
}

// recovers waits until all control planes are well, without any help.
func (d *databaseTest) recovers(t *testing.T, since time.Time) {
	t.Helper()
	for _, n := range d.controlPlanes() {
		eventually(t, 3*time.Minute, "the control plane of "+n.Name(), func() (bool, string) {
			o := hactl(t, n, "status")
			return o.code == 0, o.stdout + o.stderr
		})
	}
	t.Logf("all control planes were well after %.1f s", time.Since(since).Seconds())
}

// restarts returns how often each container of the control planes was restarted. It reads the
// numbers of the log files, because the status of a pod lags behind after a reboot or an outage.
func (d *databaseTest) restarts(t *testing.T) map[string]int {
	t.Helper()
	const last = `ls /var/log/pods/kube-system_$0_*/*/ | sort -n | tail -n 1 | cut -d . -f 1`
	counts := map[string]int{}
	for _, n := range d.controlPlanes() {
		for _, component := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			pod := component + "-" + n.Name()
			count, err := strconv.Atoi(must(t, n, "sh", "-c", last, pod))
			if err != nil {
				t.Fatalf("%s: %v", pod, err)
			}
			counts[pod] = count
		}
	}
	return counts
}

// outage stops the database server for a minute, under a writer.
func (d *databaseTest) outage(t *testing.T) {
	const long = time.Minute
	cp := d.lab.Node("cp-2")
	before := d.restarts(t)
	w := startWriterOf(t, cp, d.lab.Endpoint(), newObjects)
	moreWrites(t, cp, 10)
	must(t, d.server, "sh", "-c", "systemctl stop 'postgresql@*'")
	stopped, again := time.Now(), time.After(long)
	o := hactl(t, cp, "status")
	if o.code != 1 || !strings.Contains(o.stdout, "the datastore (postgres) does not answer") {
		t.Errorf("without the database: exit code %d\n%s", o.code, o.stdout)
	}
	<-again
	must(t, d.server, "sh", "-c", "systemctl start postgresql@$(ls /etc/postgresql)-main")
	down := time.Since(stopped) // on a busy machine, the server needs half a minute to start
	d.recovers(t, time.Now())
	w.result()
	nothingLost(t, cp)
	// The liveness probe of an API server fails for 80 s before it is restarted. The others end when
	// they cannot renew their Lease, and start until they reach the API.
	const probe = 80 * time.Second
	t.Logf("the database server was down for %.0f s", down.Seconds())
	for name, count := range d.restarts(t) {
		count -= before[name]
		t.Logf("%s was restarted %d times", name, count)
		if limit := map[bool]int{true: int(down / probe), false: 4}[strings.HasPrefix(name, "kube-apiserver-")]; count > limit {
			t.Errorf("%s was restarted %d times, want at most %d", name, count, limit)
		}
	}
}

// restart restarts the database server under a writer.
func (d *databaseTest) restart(t *testing.T) {
	cp := d.lab.Node("cp-2")
	w := startWriterOf(t, cp, d.lab.Endpoint(), newObjects)
	for range 3 {
		must(t, d.server, "sh", "-c", "systemctl restart postgresql@$(ls /etc/postgresql)-main")
		d.recovers(t, time.Now())
		moreWrites(t, cp, 10)
	}
	w.stop()
	nothingLost(t, cp)
}

// kubeadm joins a control plane with kubeadm, where hactl has prepared the datastore.
func (d *databaseTest) kubeadm(t *testing.T) {
	n := d.lab.Node("cp-3")
	mustHactl(t, n, "reset", "--force")
	kubectl(t, d.lab.Node("cp-1"), "delete", "node", n.Name(), "--ignore-not-found")
	d.page.section(t, "Join with kubeadm")
	runKubeadm(t, d.lab, n, "join", "--config", "/root/join.yaml")
	d.recovers(t, time.Now())
	t.Log(must(t, n, "kubeadm", "upgrade", "plan", d.lab.Versions().Kubernetes))
}

// reset leaves the database alone.
func (d *databaseTest) reset(t *testing.T) {
	before := must(t, d.server, "sh", "-c", table)
	each(t, d.controlPlanes(), func(n *nodes.Node) error {
		_, err := n.Run(t.Context(), "hactl", "reset", "--force")
		return err
	})
	after := must(t, d.server, "sh", "-c", table)
	if strings.Count(after, "|") != 2 || strings.Split(after, "|")[0] < "1" {
		t.Errorf("the database had %s, and has %s", before, after)
	}
	// The data belongs to another cluster now.
	o := hactl(t, d.lab.Node("cp-1"), "init", "--config", "/root/cluster.yaml")
	if o.code != 3 || !strings.Contains(o.stderr, "has the data of a cluster") || must(t, d.server, "sh", "-c", table) != after {
		t.Errorf("another cluster's data: exit code %d\n%s", o.code, o.stderr)
	}
	if o := run(t, d.lab.Node("cp-1"), "pgrep", "kine"); o.code == 0 {
		t.Error("kine still runs")
	}
	mustHactl(t, d.lab.Node("cp-1"), "reset", "--force")
}

// mariadb refuses a server that counts in steps of two, and accepts it with steps of one.
func (d *databaseTest) mariadb(t *testing.T) {
	cp := d.lab.Node("cp-1")
	settings := []string{
		"env", "HACTL_DATASTORE=mysql", "HACTL_DATASTORE_ENDPOINT=db.example.com", "HACTL_DATASTORE_USER=hactl",
		"HACTL_DATASTORE_PASSWORD_FILE=" + databaseDir + "/password", "HACTL_DATASTORE_CAFILE=" + databaseDir + "/ca.crt",
		"hactl", "init", "--pod-network-cidr", podCIDR,
	}
	if o := run(t, cp, settings...); o.code != 3 || !strings.Contains(o.stderr, "auto_increment_increment") {
		t.Errorf("a server that leaves numbers out: exit code %d\n%s", o.code, o.stderr)
	}
	must(t, d.server, "sh", "-c", "sed -i /auto_increment/d /etc/mysql/mariadb.conf.d/99-lab.cnf && systemctl restart mariadb")
	if o := run(t, cp, settings...); o.code != 0 {
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	network(t, d.lab)
}
