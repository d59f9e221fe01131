//go:build linux && e2e && soak

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/phases/health"
)

// TestFleet creates a stacked cluster on bare machines, and adds, loses and removes workers. It
// works through two jump hosts, with a sudo password and a login script that prints text.
func TestFleet(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "fleet", Bare: true, ControlPlanes: 4, Workers: 4, LoadBalancers: 2}, "stacked")
	first := []string{"cp-1", "cp-2", "cp-3", "worker-1", "worker-2"}
	f.useJumpHosts(t)
	f.requireSudo(t, append(first, "cp-4", "worker-4")...)
	f.put(t, ".ssh/password", sudoPassword+"\n")
	f.flags = "--sudo-password-file .ssh/password"
	f.put(t, "team.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: team}}")
	f.edit(t, "hosts:\n", "ssh: {user: admin}\nmanifests: [team.yaml]\nhosts:\n")
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"

	t.Run("RefusedLogins", f.refusedLogins)
	f.applyAsPlanned(t, first...)
	cp := f.Node("cp-2")
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=0")
	f.hasNodes(t, "cp-2", strings.Join(first, " "))
	kubectl(t, cp, "get", "namespace", "team")
	t.Run("Pods", func(t *testing.T) {
		startEcho(t, cp, "cp-2", "worker-2")
		podsReach(t, cp, "worker-2", "cp-2")
	})
	f.cluster(t, "apply", 0, "Nothing to do.")
	t.Run("Workers", f.silentAndUnlistedWorkers)
	t.Run("OtherCluster", f.refusesOtherCluster)
}

const fourthControlPlane = "- {name: cp-4, address: 10.0.0.14, role: control-plane}\n"

// giveHactl returns a host that the test sets up without hactl cluster.
func (f *fleetLab) giveHactl(t *testing.T, name string) *nodes.Node {
	t.Helper()
	if err := f.Node(name).CopyTo(t.Context(), binary, "/usr/local/bin/hactl", 0o755); err != nil {
		t.Fatal(err)
	}
	return f.Node(name)
}

// silentAndUnlistedWorkers adds worker-4 while worker-1 is off and worker-3, joined by kubeadm,
// is missing from the file.
func (f *fleetLab) silentAndUnlistedWorkers(t *testing.T) {
	cp, unlisted := f.Node("cp-2"), f.giveHactl(t, "worker-3")
	prepared, err := build.Ensure(t.Context(), build.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const kubeadm = "/usr/bin/kubeadm"
	if err := unlisted.CopyTo(t.Context(), filepath.Join(prepared.NodeLayer, kubeadm), kubeadm, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := f.Node("worker-1").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustHactl(t, unlisted, "node", "prepare", "--role", "worker")
	join := strings.Fields(must(t, cp, "hactl", "token", "create", "--print-join-command"))
	must(t, unlisted, slices.Concat([]string{kubeadm}, join[1:], []string{"--ignore-preflight-errors=" + f.IgnoredChecks()})...)

	f.file += "- {name: worker-4, address: 10.0.0.24}\n"
	f.cluster(t, "apply --yes", 1, "worker-1 does not answer", "does not list them: worker-3", "Everything else is done.")
	f.hasNodes(t, "cp-2", "cp-1 cp-2 cp-3 worker-1 worker-2 worker-3 worker-4")

	kubectl(t, cp, "wait", "--for=condition=Ready=Unknown", "node/worker-1", "--timeout=3m")
	f.edit(t, "worker-1,", "worker-1, absent: true,")
	f.edit(t, "worker-4,", "worker-4, absent: true,")
	f.change(t, "apply --lost worker-1")
	f.edit(t, "- {name: worker-1, absent: true, address: 10.0.0.21}\n", "")
	f.edit(t, "- {name: worker-4, absent: true, address: 10.0.0.24}\n", "")
	f.isReset(t, "worker-4")
	f.hasNodes(t, "cp-2", "cp-1 cp-2 cp-3 worker-2 worker-3")
	f.settled(t, "cp-2", 3)
}

func (f *fleetLab) refusesOtherCluster(t *testing.T) {
	other := f.giveHactl(t, "cp-4")
	mustHactl(t, other, "init", "--prepare", "--kubernetes-version", f.Versions().Kubernetes)
	defer mustHactl(t, other, "reset", "--force")
	mixed := *f
	mixed.file += fourthControlPlane
	f.leavesAlone(t, []string{"cp-2", "cp-4"}, func() {
		mixed.cluster(t, "apply --yes", 5, "different clusters", "cp-4: CA")
		mixed.cluster(t, "reset --yes", 5, "different clusters")
	})
}

func (f *fleetLab) reinstalledControlPlane(t *testing.T) {
	f.wipe(t, "cp-1")
	waitEndpoint(t, f.Node("cp-2"))
	f.leavesAlone(t, []string{"cp-1"}, func() {
		f.cluster(t, "apply --yes", 5, "hactl cluster repair")
		for _, name := range []string{"cp-2", "cp-3"} {
			must(t, f.Node(name), "systemctl", "stop", "ssh")
			defer must(t, f.Node(name), "systemctl", "start", "ssh")
		}
		f.cluster(t, "apply --yes --lost cp-1", 5, "too few control planes answer")
	})
	f.change(t, "apply --lost cp-1")
	f.settled(t, "cp-1", 3)
}

// replaceUnderLoad adds cp-4 and removes cp-1 in one edit. Before, during and after each
// change of its members, etcd must be able to lose a member.
func (f *fleetLab) replaceUnderLoad(t *testing.T) {
	cp := f.Node("cp-2")
	kubeconfig := must(t, cp, "cat", "/etc/kubernetes/admin.conf")
	clients, err := loadProfile().Start(t.Context(), []byte(kubeconfig), virtualEndpoint(), f.Dial)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { t.Log(clients.Stop()) }()
	var ledger load.Ledger
	stopWriting := ledger.Write(t.Context(), clients)
	f.file += fourthControlPlane
	f.edit(t, "cp-1,", "cp-1, absent: true,")
	var voters []int
	tolerates := func(func()) {
		var s struct{ Etcd health.Etcd }
		result(t, hactl(t, cp, "status", "--skip-diff", "-o", "json").stdout, &s)
		if voters = append(voters, s.Etcd.Voters); s.Etcd.MayFail < 1 {
			t.Errorf("etcd cannot lose a member: %+v", s.Etcd)
		}
	}
	code := f.interrupt(t, "apply", tolerates,
		"cp-4: join: started", "cp-4: join: etcd-join started", "cp-4: join: etcd-join finished", "cp-4: join: finished",
		"cp-1: reset: remove-etcd-member finished", "cp-1: reset: finished")
	stopWriting()
	if code != 0 || !slices.Equal(slices.Compact(slices.Clone(voters)), []int{3, 4, 3}) {
		t.Errorf("exit code %d with %v voting members, want 0 with 3, then 4, then 3", code, voters)
	}
	waitEndpoint(t, cp)
	writes, err := ledger.Verify(t.Context(), clients)
	if t.Logf("%d acknowledged writes", writes); err != nil {
		t.Error(err)
	}
	f.isReset(t, "cp-1")
	f.settled(t, "cp-4", 3)
}
