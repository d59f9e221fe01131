//go:build linux && e2e

package e2e

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// The shared clusters. Each takes one cluster through many features, with steps of other tests, which go deeper.

// TestClusterUpgrade upgrades, renews and reconfigures a cluster while clients use it. No
// request may fail, so no other cluster runs beside it.
func TestClusterUpgrade(t *testing.T) {
	o := nodes.Options{Name: "clusterupgrade", Workers: 1, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab, r := balancedFrom(t, o, "kubernetesVersion: "+versions.from+"\n")
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	mustJoin(t, worker, r)
	p := openPage(t, lab, "upgrade.md")
	u := &upgraded{lab: lab, upgradeFrom: versions}
	waitHealthy(t, cp)

	t.Run("Plan", func(t *testing.T) { p.section(t, "1. Plan") })
	t.Run("Upgrade", func(t *testing.T) {
		u.unnoticed(t, func() { p.section(t, "2. Upgrade the nodes") })
	})
	t.Run("Again", u.again)
	t.Run("Kubelet", func(t *testing.T) {
		must(t, worker, "install", path.Join(build.Next, "kubelet"), "/usr/bin/kubelet")
		p.section(t, "3. Upgrade the kubelets")
		u.hasNewKubelet(t, worker)
	})
	t.Run("Renew", (&renewed{lab: lab, cp: cp}).underLoad)
	t.Run("Apply", (&reconfigured{lab: lab, cp: cp}).apply)
	t.Run("RollBack", u.putBack)
}

// TestClusterRecovery saves snapshots, maintains etcd, and then loses a member's data, the
// quorum, and all control planes.
func TestClusterRecovery(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "clusterrecovery", ControlPlanes: 3, Workers: 2, LoadBalancers: 1})
	planes := lab.Nodes()[:3]
	cp := planes[0]
	p := openPage(t, lab, "recovery.md")
	s := snapshots{lab: lab, cp: cp}
	r := s.cluster(t)
	care := &cared{lab: lab, cp: cp, page: borrowPage(t, lab, "etcd.md", "TestEtcdCare")}
	quorum := &recovered{lab: lab, left: planes[2], lost: planes[:2]}
	backup := &restored{snapshots: s, worker: lab.Node("worker-1"), other: lab.Node("worker-2"), large: 2}

	t.Run("Snapshot", s.save)
	t.Run("DamagedSnapshots", s.refused)
	t.Run("Verify", s.verify)
	t.Run("Prune", s.prune)
	t.Run("Schedule", s.schedule)
	t.Run("Bucket", func(t *testing.T) {
		b := startBucket(t, lab)
		borrowPage(t, lab, "etcd-snapshots.md", "TestSnapshotS3").section(t, "Keep snapshots in a bucket")
		b.prune(t)
	})
	// The page has replaced the lab's settings for hactl.
	if err := lab.InstallHactl(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	t.Run("Defragment", care.docs)
	mustJoin(t, backup.worker, r)
	network(t, lab)
	prerequisite(t, "SaveForRestore", backup.save)
	t.Run("RestoreRefused", backup.refused)
	t.Run("RecoverRefused", quorum.healthy)
	t.Run("ReplaceMember", care.replaceDamaged)
	prerequisite(t, "LoseQuorum", quorum.lose)
	t.Run("Recover", func(t *testing.T) {
		p.section(t, "Recover the quorum node by node")
		quorum.check(t)
	})
	t.Run("Rejoin", func(t *testing.T) {
		if err := cp.Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.section(t, "Join the other control planes again")
		healthyMembers(t, quorum.left, "cp-1", "cp-3")
	})
	t.Run("Restore", func(t *testing.T) {
		each(t, planes, func(n *nodes.Node) error { return n.Wipe(t.Context()) })
		if err := lab.InstallHactl(t.Context(), binary); err != nil {
			t.Fatal(err)
		}
		backup.give(t, cp)
		p.section(t, "Restore a snapshot node by node")
		waitEndpoint(t, cp)
		network(t, lab)
		backup.check(t, cp, "cp-1 worker-1")
		backup.runsPod(t)
	})
}

// TestClusterVirtualAddress has the load balancers on its control planes and a local one on
// its worker. It renews a CA, handles manual changes, and loses the node with the address.
// It runs alone: beside another cluster, its parallel joins overload a slow machine.
func TestClusterVirtualAddress(t *testing.T) {
	lab := start(t, nodes.Options{Name: "clustervirtual", ControlPlanes: 3, Workers: 1})
	cp, worker, vip := lab.Node("cp-1"), lab.Node("worker-1"), nodes.SpareAddress.String()
	h := &highAvailability{
		page:      borrowPage(t, lab, "load-balancer.md", "TestHighAvailability"),
		balancers: balancers{lab: lab, cp: worker, hosts: lab.Nodes()[:3], vip: vip, endpoint: withBalancerPort(vip)},
	}
	a := &agentTest{lab: lab, worker: worker, page: borrowPage(t, lab, "load-balancer.md", "TestAgent")}
	p := openPage(t, lab, "configuration.md")
	oldCAs(t, cp)

	t.Run("Render", h.filesAccepted)
	prerequisite(t, "Init", h.first)
	prerequisite(t, "Join", h.join)
	t.Run("Again", h.again)
	t.Run("Sandbox", h.sandbox)
	t.Run("SlowServers", h.slowServers)
	t.Run("Expiration", func(t *testing.T) { sameAsKubeadm(t, cp) })
	t.Run("ManualChanges", func(t *testing.T) { adoptAndDrop(t, p) })
	t.Run("RenewCA", func(t *testing.T) { renewCA(t, h.hosts) })
	t.Run("Agent", a.install)
	t.Run("KubeProxy", a.kubeProxy)
	t.Run("LoseHolder", func(t *testing.T) { loseHolder(t, h, a) })
	t.Run("Reset", func(t *testing.T) {
		reset(t, worker)
		isClean(t, worker)
	})
}

// TestClusterGrowth grows one node on SQLite, without an endpoint, into three control planes
// on etcd.
func TestClusterGrowth(t *testing.T) {
	t.Parallel()
	lab := withKine(t, nodes.Options{Name: "clustergrowth", ControlPlanes: 3, Workers: 2, LoadBalancers: 1})
	cp := lab.Node("cp-1")
	m := &migrateTest{lab: lab, cp: cp, page: borrowPage(t, lab, "datastores.md", "TestMigrate")}
	i := &identityTest{lab: lab, cp: cp, first: lab.Node("worker-1"), second: lab.Node("worker-2")}
	result(t, ok(t, cp, "init", "--datastore", "sqlite", "--pod-network-cidr", podCIDR, "-o", "json"), &i.r)
	network(t, lab)
	kubectl(t, cp, "create", "configmap", "before")

	t.Run("DumpAndLoad", m.dump)
	prerequisite(t, "Migrate", m.move)
	t.Run("NameTaken", i.taken)
	t.Run("StrictIdentity", i.strict)
	t.Run("NameDenied", i.denied)
	t.Run("LenientIdentity", i.lenient)
	prerequisite(t, "Endpoint", func(t *testing.T) {
		borrowPage(t, lab, "configuration.md", "TestSingleToHA").section(t, "From one control plane to three")
		mustHactl(t, i.first, "node", "refresh")
		must(t, i.first, "grep", "server: https://"+lab.Endpoint(), "/etc/kubernetes/kubelet.conf")
	})
	t.Run("JoinWithArchive", func(t *testing.T) {
		p := borrowPage(t, lab, "node-by-node.md", "TestCertsByHand")
		p.setInitResult(i.r)
		byArchive(t, p, lab.Node("cp-2"), i.r)
	})
	t.Run("JoinWithSharedSecret", func(t *testing.T) {
		s, n := &sharedSecret{lab: lab}, lab.Node("cp-3")
		s.write(t, n, ok(t, cp, "token", "rotate", "--shared"))
		if o := s.joins(t, n, "--control-plane"); o.code != 0 {
			t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
		healthyMembers(t, cp, "cp-1", "cp-2", "cp-3")
		waitHealthy(t, cp)
	})
	t.Run("Reset", func(t *testing.T) {
		leakTask(t, lab.Node("cp-3"))
		hactlResets(t, lab.Node("cp-3"), cp, "cp-1", "cp-2")
	})
}

// leakTask leaves what a kubelet can leave that is stopped while it starts a container: an exited
// container with a task that has never started. ctr gives up between the two steps, at the pid file.
func leakTask(t *testing.T, n *nodes.Node) {
	t.Helper()
	tasks := func() string { return must(t, n, "ctr", "-n", "k8s.io", "tasks", "list") }
	ids := strings.Fields(must(t, n, "ctr", "-n", "k8s.io", "containers", "list", "-q", `labels."io.kubernetes.container.name"==kube-scheduler`))
	running := slices.IndexFunc(ids, func(id string) bool { return strings.Contains(tasks(), id) })
	if running < 0 {
		t.Fatalf("no scheduler runs on %s", n.Name())
	}
	id := ids[running]
	must(t, n, "ctr", "-n", "k8s.io", "tasks", "kill", "--signal", "SIGKILL", id)
	onlyCreated := regexp.MustCompile(id + `\s+\d+\s+CREATED`)
	eventually(t, 20*time.Second, "a task that is only created", func() (bool, string) {
		o := run(t, n, "ctr", "-n", "k8s.io", "tasks", "start", "--detach", "--null-io", "--pid-file", "/nowhere/pid", id)
		return onlyCreated.MatchString(tasks()), o.stderr
	})
}

// TestClusterSQL runs three control planes on PostgreSQL, and then one on MariaDB.
func TestClusterSQL(t *testing.T) {
	t.Parallel()
	lab := startBalanced(t, nodes.Options{Name: "clustersql", EtcdHosts: 1})
	d := startDatabases(t, lab)
	d.page = borrowPage(t, lab, "datastores.md", "TestPostgres")

	prerequisite(t, "Init", d.init)
	t.Run("Secrets", d.secrets)
	prerequisite(t, "Reset", d.reset)
	t.Run("MariaDB", d.mariadb)
}

// adoptAndDrop changes two files of cp-1, and follows the page: one change is kept and the
// other reverted, then both are reverted.
func adoptAndDrop(t *testing.T, p *page) {
	const scheduler, kubelet = "/etc/kubernetes/manifests/kube-scheduler.yaml", "/var/lib/kubelet/config.yaml"
	cp := p.lab.Node("cp-1")
	sums := func() string { return must(t, cp, "sha256sum", scheduler, kubelet) }
	original := sums()
	must(t, cp, "sed", "-i", `s/    - --leader-elect=true/&\n    - --v=1/`, scheduler)
	must(t, cp, "sed", "-i", "$a maxPods: 99", kubelet)

	p.section(t, "Manual changes")
	if got := run(t, cp, "grep", "-l", "-e", "--v=1", "-e", "maxPods", scheduler, kubelet).stdout; got != scheduler+"\n" {
		t.Errorf("changes are left in %q, want only the adopted one", got)
	}
	p.section(t, "Revert adopted changes")
	if now := sums(); now != original {
		t.Errorf("the files are not as before:\n%s\n%s", original, now)
	}
	waitHealthy(t, cp)
}

// renewCA renews the cluster's CA. All control planes must end with the same new certificate.
func renewCA(t *testing.T, planes []*nodes.Node) {
	ca := func(n *nodes.Node) string { return must(t, n, "cat", pkiDir+"/ca.crt") }
	previous := ca(planes[0])
	for _, n := range planes {
		mustHactl(t, n, "certs", "renew", "ca")
		if now := ca(n); now == previous || now != ca(planes[0]) {
			t.Errorf("%s does not have the renewed CA", n.Name())
		}
	}
	waitHealthy(t, planes[0])
}

// loseHolder cuts the power of the control plane with the virtual address, and removes it.
func loseHolder(t *testing.T, h *highAvailability, a *agentTest) {
	h.waitSingleHolder(t)
	lost := h.holder(t)
	if lost == nil {
		t.Fatal("no control plane holds the address")
	}
	left := slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(name string) bool { return name == lost.Name() })
	cp := h.lab.Node(left[0])
	if err := lost.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.waitSingleHolder(t)
	waitEndpoint(t, cp)
	a.reports(t, cp.Name(), time.Now())
	if o := hactl(t, cp, "status"); o.code != 1 || !strings.Contains(o.stdout, "hactl node remove "+lost.Name()) {
		t.Errorf("status with a dead member: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	remove(t, cp, lost.Name())
	healthyMembers(t, cp, left...)
	h.waitServers(t, left...)
}
