//go:build linux && e2e

package e2e

import (
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestUpgrade takes a cluster to the next patch release while clients use it. The subtests
// run in order.
func TestUpgrade(t *testing.T) {
	o := nodes.Options{Name: "upgrade", Workers: 1, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab, r := balancedFrom(t, o, "kubernetesVersion: "+versions.from+"\n")
	mustJoin(t, lab.Node("worker-1"), r)
	u := &upgraded{lab: lab, upgradeFrom: versions}
	prerequisite(t, "UnderLoad", u.underLoad)
	t.Run("Again", u.again)
	t.Run("AsKubeadm", u.asKubeadm)
	t.Run("Refused", u.refused)
	t.Run("PutBack", u.putBack)
	prerequisite(t, "Killed", u.killed)
	t.Run("Joins", func(t *testing.T) { u.joins(t, r) })
	t.Run("WithKubeadm", u.withKubeadm)
}

type upgraded struct {
	lab *nodes.Lab
	upgradeFrom
}

func (u *upgraded) controlPlanes() []*nodes.Node { return u.lab.Nodes()[:3] }

// underLoad upgrades all nodes, one after the other.
func (u *upgraded) underLoad(t *testing.T) {
	u.unnoticed(t, func() {
		for i, n := range append(u.controlPlanes(), u.lab.Node("worker-1")) {
			args := []string{"upgrade", "node"}
			if i == 0 {
				args = []string{"upgrade", "apply", u.to}
			}
			o := mustHactl(t, n, args...)
			t.Logf("%s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
		}
	})
}

// hasNewKubelet checks that a node reports the new version, and takes pods.
func (u *upgraded) hasNewKubelet(t *testing.T, n *nodes.Node) {
	t.Helper()
	if got := kubectl(t, u.lab.Node("cp-1"), "get", "node", n.Name(), "-o", "jsonpath={.status.nodeInfo.kubeletVersion} {.spec.unschedulable}"); got != u.to {
		t.Errorf("%s: %q", n.Name(), got)
	}
}

// unnoticed runs an upgrade of all nodes while clients use the cluster, and checks the result.
func (u *upgraded) unnoticed(t *testing.T, upgrade func()) {
	cp := u.lab.Node("cp-1")
	began := time.Now()
	corefile := u.ownCorefile(t, cp)
	underLoad(t, u.lab, "upgrade from "+u.from+" to "+u.to, 2, upgrade)
	t.Logf("the upgrade took %.1f s", time.Since(began).Seconds())
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "--timeout=1m", "daemonset/kube-proxy")
	// A pod that has ended stays in the list until its kubelet has removed it, also after its
	// successor is ready.
	eventually(t, time.Minute, "all pods to have images of "+u.to, func() (bool, string) {
		images := kubectl(t, cp, "-n", "kube-system", "get", "pods", "-o", `jsonpath={range .items[*]}{.metadata.name} {.spec.containers[0].image}{"\n"}{end}`)
		return strings.Count(images, "/kube-") == 3*3+4 && strings.Count(images, ":"+u.to) == 3*3+4, images
	})
	if after := coreDNSFile(t, cp); after != corefile || !strings.HasSuffix(coreDNSImage(t, cp), ":ours") {
		t.Errorf("CoreDNS runs %s with the Corefile %q, want %q", coreDNSImage(t, cp), after, corefile)
	}
	healthyStatus(t, cp)
}

// coreDNSFile returns the Corefile in the cluster.
func coreDNSFile(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return kubectl(t, n, "-n", "kube-system", "get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}")
}

func coreDNSImage(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return kubectl(t, n, "-n", "kube-system", "get", "deployment", "coredns", "-o", "jsonpath={.spec.template.spec.containers[0].image}")
}

// ownCorefile adds a comment and an import to the Corefile, and gives CoreDNS an image tag of its
// own, which an upgrade must keep.
func (u *upgraded) ownCorefile(t *testing.T, cp *nodes.Node) string {
	t.Helper()
	for _, n := range u.lab.Nodes() {
		if n.Role() != nodes.LoadBalancer {
			image := strings.Fields(must(t, n, "sh", "-c", "ctr -n k8s.io images list -q | grep '/coredns:'"))[0]
			must(t, n, "ctr", "-n", "k8s.io", "images", "tag", image, image[:strings.LastIndex(image, ":")]+":ours")
		}
	}
	must(t, cp, "sh", "-c", "set -e; export "+admin+`
		kubectl -n kube-system get configmap kubeadm-config coredns -o yaml | sed '/resourceVersion:/d; /uid:/d; /managedFields:/d' > /root/default.yaml
		kubectl -n kube-system get configmap kubeadm-config -o jsonpath='{.data.ClusterConfiguration}' > /root/cluster.yaml
		sed -i 's/^dns: .*/dns: {imageTag: ours}/' /root/cluster.yaml
		kubectl -n kube-system create configmap kubeadm-config --from-file=ClusterConfiguration=/root/cluster.yaml --dry-run=client -o yaml | kubectl replace -f -
		{ echo '# Ours.'; kubectl -n kube-system get configmap coredns -o jsonpath='{.data.Corefile}'; echo 'import /etc/coredns/ours/*.server'; } > /root/Corefile
		kubectl -n kube-system create configmap coredns --from-file=Corefile=/root/Corefile --dry-run=client -o yaml | kubectl replace -f -`)
	return coreDNSFile(t, cp)
}

// again runs the same commands, which must change nothing.
func (u *upgraded) again(t *testing.T) {
	for i, args := range [][]string{{"upgrade", "apply", u.to}, {"upgrade", "node"}} {
		o := mustHactl(t, u.controlPlanes()[i], append(args, "-o", "json")...)
		for _, e := range events(t, o.stdout) {
			if e.Kind == "finished" && e.Phase != "preflight" && !strings.HasPrefix(e.Phase, "certs") {
				t.Errorf("%s changed something in phase %s", strings.Join(args, " "), e.Phase)
			}
		}
	}
	// From here on, CoreDNS has the default settings.
	cp := u.lab.Node("cp-1")
	kubectl(t, cp, "apply", "--server-side", "--force-conflicts", "-f", "/root/default.yaml")
	mustHactl(t, cp, "upgrade", "apply", u.to)
	if image := coreDNSImage(t, cp); strings.HasSuffix(image, ":ours") {
		t.Errorf("CoreDNS still runs %s", image)
	}
}

// asKubeadm checks that kubeadm of the new version finds nothing to do.
func (u *upgraded) asKubeadm(t *testing.T) {
	cp := u.lab.Node("cp-1")
	o := run(t, cp, path.Join(build.Next, "kubeadm"), "upgrade", "plan", u.to, "-o", "json")
	if o.code != 0 || strings.TrimSpace(o.stdout) != "" {
		t.Errorf("kubeadm finds something to upgrade: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

// refused checks what must be found before anything is changed.
func (u *upgraded) refused(t *testing.T) {
	cp, other := u.lab.Node("cp-1"), u.lab.Node("cp-3")
	before := manifests(t, cp)
	for _, c := range []struct {
		version, says string
		code          int
	}{
		{u.to + "99", "cannot be pulled", 3},
		{"v1.36.0", "earlier minor version", 3},
	} {
		if o := hactl(t, cp, "upgrade", "apply", c.version); o.code != c.code || !strings.Contains(o.stderr, c.says) {
			t.Errorf("%s: exit code %d\n%s", c.version, o.code, o.stderr)
		}
	}
	u.byHand(t, cp)
	if err := other.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := hactl(t, cp, "upgrade", "apply", u.from)
	if o.code != 3 || !strings.Contains(o.stderr, "hactl node remove cp-3") || o.took > budget.Time(5*time.Second) {
		t.Errorf("with a dead control plane: exit code %d after %.1f s\n%s", o.code, o.took.Seconds(), o.stderr)
	}
	if err := other.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := manifests(t, cp); after != before {
		t.Errorf("a refused upgrade changed something:\n%s\n%s", before, after)
	}
	eventually(t, 2*time.Minute, "cp-3 to work again", func() (bool, string) {
		s, o := statusOf(t, cp)
		return o.code == 0 && len(s.NeedsAttention) == 0, o.stdout
	})
}

// byHand checks that an upgrade does not undo changes that were made by hand.
func (u *upgraded) byHand(t *testing.T, cp *nodes.Node) {
	const file = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	must(t, cp, "cp", file, "/root/scheduler.yaml")
	must(t, cp, "sed", "-i", "s/    - --leader-elect=true/&\\n    - --v=1/", file)
	if o := hactl(t, cp, "upgrade", "apply", u.from, "--dry-run"); o.code != 0 || !strings.Contains(o.stdout, "command[--v]") {
		t.Errorf("with a flag that was added by hand: exit code %d\n%s", o.code, o.stderr)
	}
	must(t, cp, "cp", "/root/scheduler.yaml", file)
}

// brokenPatch returns a directory with a patch that keeps the API server from starting.
func brokenPatch(t *testing.T, n *nodes.Node) string {
	t.Helper()
	const dir = "/root/patches"
	must(t, n, "mkdir", "-p", dir)
	patch := `[{"op": "add", "path": "/spec/containers/0/command/-", "value": "--no-such-flag"}]`
	if err := n.WriteFile(t.Context(), dir+"/kube-apiserver+json.json", []byte(patch), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// putBack upgrades to components that do not start.
func (u *upgraded) putBack(t *testing.T) {
	cp := u.lab.Node("cp-2")
	before := manifests(t, cp)
	dir := brokenPatch(t, cp)
	if o := hactl(t, cp, "upgrade", "apply", u.from, "--patches", dir); o.code != 3 || !strings.Contains(o.stderr, "no-such-flag") {
		t.Errorf("an unknown flag: exit code %d\n%s", o.code, o.stderr)
	}
	o := hactl(t, cp, "upgrade", "apply", u.from, "--patches", dir, "--ignore-preflight-errors", "Components,SystemVerification")
	t.Logf("the earlier API server is back after %.1f s\n%s", o.took.Seconds(), o.stderr)
	if o.code != 1 || !strings.Contains(o.stderr, "unknown flag: --no-such-flag") || !strings.Contains(o.stderr, "the earlier manifests are back") || o.took > budget.Time(time.Minute) {
		t.Errorf("a broken API server: exit code %d after %.1f s", o.code, o.took.Seconds())
	}
	if after := manifests(t, cp); after != before {
		t.Errorf("the manifests are not as before:\n%s\n%s", before, after)
	}
	healthyStatus(t, cp)
}

// killed kills an upgrade; the same command then ends well. It ends with the earlier version.
func (u *upgraded) killed(t *testing.T) {
	cp := u.lab.Node("cp-1")
	p := point{"control-plane", "started", 4 * time.Second}
	interruptAt(t, cp, p, func(r *running) { r.signal(syscall.SIGKILL) }, "upgrade", "apply", u.from, "-o", "json")
	u.continues(t, cp, u.from, "apply", u.from)
}

// continues runs an interrupted upgrade again, which must end with a version.
func (u *upgraded) continues(t *testing.T, n *nodes.Node, version string, args ...string) {
	t.Helper()
	o := mustHactl(t, n, append([]string{"upgrade"}, args...)...)
	t.Logf("it took %.1f s", o.took.Seconds())
	if left := must(t, n, "ls", "-A", "/etc/kubernetes/manifests"); strings.Contains(left, "before") {
		t.Errorf("earlier manifests are left: %s", left)
	}
	if pods := must(t, n, "sh", "-c", "grep -h image: /etc/kubernetes/manifests/kube-*.yaml"); strings.Count(pods, version) != 3 {
		t.Errorf("want %s:\n%s", version, pods)
	}
}

// joins adds a control plane while one has another version than the others. It gets the version in
// kubeadm-config.
func (u *upgraded) joins(t *testing.T, r initResult) {
	cp, n := u.lab.Node("cp-1"), u.lab.Node("cp-3")
	mustHactl(t, n, "reset", "--force")
	o := mustJoin(t, n, r)
	t.Logf("the join took %.1f s\n%s", o.took.Seconds(), o.stderr)
	if images := must(t, n, "sh", "-c", "grep -h image: /etc/kubernetes/manifests/kube-*.yaml"); strings.Count(images, ":"+u.from) != 3 {
		t.Errorf("want %s:\n%s", u.from, images)
	}
	if o := mustHactl(t, cp, "upgrade", "plan", u.from); !strings.Contains(o.stdout, "cp-2") {
		t.Errorf("the plan does not name the control plane with the other version:\n%s", o.stdout)
	}
	if s, _ := statusOf(t, cp); len(s.NeedsAttention) != 1 || !strings.Contains(s.NeedsAttention[0].What, u.to+" on cp-2") {
		t.Errorf("status: %+v", s.NeedsAttention)
	}
	mustHactl(t, n, "upgrade", "apply", u.to)
}

// withKubeadm lets kubeadm upgrade a control plane of a cluster that hactl has upgraded.
func (u *upgraded) withKubeadm(t *testing.T) {
	cp := u.lab.Node("cp-1")
	mustHactl(t, cp, "upgrade", "apply", u.from)
	began := time.Now()
	must(t, cp, path.Join(build.Next, "kubeadm"), "upgrade", "apply", u.to, "--yes", "--ignore-preflight-errors="+u.lab.IgnoredChecks())
	t.Logf("kubeadm upgrade apply took %.1f s", time.Since(began).Seconds())
	healthyStatus(t, cp)
	if o := mustHactl(t, cp, "upgrade", "plan", u.to); !strings.Contains(o.stdout, "nothing to upgrade") {
		t.Errorf("the plan after that:\n%s", o.stdout)
	}
}

// TestUpgradeAlone upgrades the only control plane of a cluster that kubeadm made. The first
// attempt gets an API server that does not start, and is killed meanwhile.
func TestUpgradeAlone(t *testing.T) {
	t.Parallel()
	o := nodes.Options{Name: "upgradealone", ControlPlanes: 1, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab := start(t, o)
	cp := lab.Node("cp-1")
	runKubeadm(t, lab, cp, "init", "--kubernetes-version", versions.from)
	if o := mustHactl(t, cp, "upgrade", "diff", versions.from); !strings.Contains(o.stdout, "Nothing would change.") {
		t.Errorf("hactl would change what kubeadm has written:\n%s", o.stdout)
	}
	if o := hactl(t, cp, "upgrade", "apply", versions.to); o.code != 5 || !strings.Contains(o.stderr, "--allow-outage") {
		t.Errorf("without a second API server: exit code %d\n%s", o.code, o.stderr)
	}
	patches := brokenPatch(t, cp)
	interruptAt(t, cp, point{"control-plane", "started", 3 * time.Second}, func(r *running) { r.signal(syscall.SIGKILL) },
		"upgrade", "apply", versions.to, "--allow-outage", "--patches", patches, "--ignore-preflight-errors", "Components,SystemVerification", "-o", "json")
	out := mustHactl(t, cp, "upgrade", "apply", versions.to, "--allow-outage")
	t.Logf("it took %.1f s\n%s%s", out.took.Seconds(), out.stderr, out.stdout)
	if images := must(t, cp, "sh", "-c", "grep -h image: /etc/kubernetes/manifests/kube-*.yaml"); strings.Count(images, versions.to) != 3 {
		t.Errorf("want %s:\n%s", versions.to, images)
	}
}
