package app_test

import (
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// operation is what a user does. Its first command may be prepared, as by a damage.
type operation struct {
	name    string
	prepare func(*pairWorld)
	lines   []string
	// fails says that the command must roll back, and undo that the file which it has failed with is corrected.
	fails bool
	undo  string
	// leavesTraces says that the node has further files afterwards. Otherwise its end is no new start.
	leavesTraces bool
	// needsOthers says that the operation is for an etcd with further members.
	needsOthers bool
	// needsEndpoint says that nothing can show the failure unless the endpoint has worked before.
	needsEndpoint bool
}

func (op operation) resets() bool { return op.lines[0] == "hactl reset" }

const (
	schedulerFile = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	typoLine      = "    - --" + broken + "\n"
)

func one(line string) []string { return []string{line} }

// wake reboots the machine so that a change takes effect, unless its services were stopped on purpose.
func (w *pairWorld) wake() {
	if slices.ContainsFunc(pairUnits, func(unit string) bool { return unit != kineUnit && w.isActive(unit) }) {
		w.boot()
	}
}

func damage(file, content string) func(*pairWorld) {
	return func(w *pairWorld) {
		w.File(file, content, 0o600)
		w.wake()
	}
}

// operations are what a user does to a single control plane.
func operations() []operation {
	typo := func(w *pairWorld) {
		w.File(schedulerFile, strings.Replace(string(w.file(schedulerFile)), "- kube-scheduler\n", "- kube-scheduler\n"+typoLine, 1), 0o600)
		time.Sleep(5 * time.Second)
	}
	move := func(w *pairWorld) {
		w.address = "10.0.0.31"
		w.wake()
	}
	return []operation{
		{name: "Apply", lines: one("hactl apply good"), leavesTraces: true},
		{name: "ApplyBroken", lines: one("hactl apply " + broken), fails: true, undo: "hactl apply corrected", leavesTraces: true},
		{name: "Upgrade", lines: one("hactl upgrade apply"), leavesTraces: true},
		{name: "ReloadServer", lines: one("hactl node reload " + companyCA + " good")},
		{name: "ReloadServerBroken", lines: one("hactl node reload " + companyCA + " " + broken), fails: true},
		{name: "ReloadKubeletBroken", lines: one("hactl node reload " + kubeletDefaults + " " + broken), fails: true},
		{name: "ReloadPod", lines: one("hactl node reload " + ownPod + " good")},
		{name: "ReloadPodWithoutEndpoint", lines: one("hactl node reload " + ownPod + " " + breaksEndpoint), fails: true, needsEndpoint: true},
		{name: "Reboot", lines: []string{"hactl node reboot", "hactl node resume"}},
		{name: "Stop", lines: []string{"hactl node stop", "hactl node resume"}},
		{name: "Move", prepare: move, lines: one("hactl node set-address"), leavesTraces: true},
		{name: "Renew", lines: one("hactl certs renew apiserver")},
		{name: "RotateCA", lines: one("hactl certs rotate-ca front-proxy-ca"), leavesTraces: true},
		{name: "Encrypt", lines: one("hactl encryption enable"), leavesTraces: true},
		{name: "RepairKey", prepare: damage(pki+"apiserver.key", ""), lines: one("hactl node repair")},
		{name: "RepairKubelet", prepare: damage(kubeletConfig, ""), lines: one("hactl node repair")},
		{name: "RepairTypo", prepare: typo, lines: one("hactl node repair")},
		{name: "ResetAndInit", lines: []string{"hactl reset", "hactl init"}},
		{name: "Restore", lines: []string{"hactl reset", "hactl recover --snapshot"}, leavesTraces: true},
		{name: "Update", lines: one("hactl node update runc=" + nextRunc)},
		{name: "UpdateBroken", lines: one("hactl node update runc=" + brokenRunc), fails: true},
	}
}

// shape is a kind of machine. Its own operations meet each other and the borrowed ones, in either order.
type shape struct {
	name          string
	create        func(*pairWorld)
	own, borrowed []operation
}

func shapes() []shape {
	borrow := func(names ...string) []operation {
		return slices.DeleteFunc(operations(), func(op operation) bool { return !slices.Contains(names, op.name) })
	}
	// These have one operation for each command.
	ofControlPlanes := borrow("Apply", "Upgrade", "ReloadServer", "Reboot", "Stop", "Move", "Renew", "RotateCA", "Encrypt", "Update", "RepairKey", "ResetAndInit")
	loseOthers := func(w *pairWorld) { w.othersLost.Store(true) }
	ofMembers := []operation{
		{name: "Recover", prepare: loseOthers, lines: one("hactl recover"), leavesTraces: true, needsOthers: true},
		{name: "Replace", lines: one("hactl etcd member replace"), leavesTraces: true, needsOthers: true},
	}
	return []shape{
		{"Alone", createAlone, operations(), nil},
		{"OneOfThree", createOneOfThree, ofMembers, ofControlPlanes},
		{"Leaving", createLeaving, []operation{{name: "MoveOut", lines: one("hactl etcd move out"), leavesTraces: true}}, ofControlPlanes},
		{"SQLite", createWithSQLite, []operation{{name: "Migrate", lines: one("hactl datastore migrate --to etcd"), leavesTraces: true}}, ofControlPlanes},
		{"EtcdHost", createEtcdHost, append([]operation{
			{name: "UpgradeEtcd", lines: one("hactl etcd upgrade"), leavesTraces: true},
			{name: "Renew", lines: one("hactl certs renew etcd-server")},
			{name: "RepairKey", prepare: damage(pki+"etcd/server.key", ""), lines: one("hactl node repair")},
		}, ofMembers...), borrow("Reboot", "Stop", "Move")},
		{"Balancer", createBalancer, []operation{
			{name: "AddServer", lines: one("hactl lb install cp-2=10.0.0.12:6443 cp-3=10.0.0.13:6443"), leavesTraces: true},
			{name: "ReplaceServer", lines: one("hactl lb install cp-4=10.0.0.14:6443"), leavesTraces: true},
		}, borrow("Reboot", "Stop")},
	}
}

func prepareNode(w *pairWorld) {
	w.File(kubeletDefaults, "KUBELET_EXTRA_ARGS=\n", 0o644)
	w.File(companyCA, "first", 0o644)
	w.File(unitDir+"containerd.service", "# Written by hactl node prepare.\n[Service]\nExecStart="+programDir+"containerd\n", 0o644)
	w.install("kubelet", "Kubernetes "+firstVersion)
	for _, name := range []string{"containerd", "containerd-shim-runc-v2", "ctr", "crictl", "kubectl"} {
		w.install(name, name+" v2.4.2")
	}
	for _, name := range []string{"bridge", "host-local", "loopback", "portmap"} {
		w.File("/opt/cni/bin/"+name, script, 0o755)
	}
	preparation := &prepare.Task{Host: w.Host, Socket: cri.DefaultSocket, Cluster: &apptest.Input().Config.Cluster}
	for _, f := range preparation.OwnFiles(w.T.Context()) {
		w.File(f.Path, string(f.Data), 0o644)
	}
	w.install("runc", "runc v1.5.2")
}

func createAlone(w *pairWorld) {
	prepareNode(w)
	w.must("hactl init")
	w.must("hactl etcd snapshot save")
}

func addOthers(w *pairWorld) {
	r := w.roll()
	r.hasOthers = true
	w.setRoll(r)
}

func createOneOfThree(w *pairWorld) {
	createAlone(w)
	addOthers(w)
}

// createLeaving makes a control plane whose API server already uses etcd hosts.
func createLeaving(w *pairWorld) {
	createOneOfThree(w)
	w.must("hactl apply move-etcd")
}

func createWithSQLite(w *pairWorld) {
	prepareNode(w)
	w.install("kine", "kine version v0.17.8")
	w.Host.SetService(kineUnit, host.ServiceStatus{})
	w.must("hactl init sqlite")
	w.File(nodefiles.SQLiteFile, "SQLite format 3\x00"+strings.Repeat("\x00", 4080), 0o600)
}

func createEtcdHost(w *pairWorld) {
	for _, name := range []string{"etcd", "etcdctl", "etcdutl"} {
		w.install(name, "etcd Version: "+firstEtcd)
	}
	w.File(unitDir+"multi-user.target.wants/"+etcdUnit, "", 0o644)
	w.Host.SetService(etcdUnit, host.ServiceStatus{})
	w.must("hactl etcd init")
	addOthers(w)
}

func createBalancer(w *pairWorld) {
	w.Host.SetService(haproxyUnit, host.ServiceStatus{})
	w.must("hactl lb install cp-2=10.0.0.12:6443")
}
