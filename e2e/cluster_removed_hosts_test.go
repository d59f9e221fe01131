//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"path"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// marked is the value of a ConfigMap that no removed host may keep.
const marked = "marked-value-7f3a9c1e5b"

// TestRemovedHosts searches the whole disks of a removed control plane and a removed etcd host.
func TestRemovedHosts(t *testing.T) {
	t.Run("ControlPlane", replacesOnlyPlane)
	t.Run("EtcdHost", removesEtcdHost)
}

// replacesOnlyPlane replaces a cluster's only control plane, and goes back to a snapshot of it whose key is retired.
func replacesOnlyPlane(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "removed-plane", ControlPlanes: 2, From: "v1.34.0", To: "v1.34"}, "stacked")
	installCrictl(t, f.Lab)
	f.useLabNetwork(t)
	f.edit(t, "v1.37.1", f.Versions().Kubernetes)
	f.edit(t, "kind: Hosts\n", localMirror)
	if !strings.Contains(f.file, "secretsEncryption: true") {
		f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nsecretsEncryption: true\n")
	}
	f.file, _, _ = strings.Cut(f.file, "- {name: cp-2")
	const apply = "apply --skip-check --allow-outage --adopt-kubelets"
	f.change(t, apply)
	old, heir := f.Node("cp-1"), f.Node("cp-2")
	kubectl(t, old, "create", "configmap", "marked", "--from-literal=value="+marked)
	kubectl(t, old, "create", "secret", "generic", "earlier", "--from-literal=value=secret")
	needles := keyParts(t, old)

	mustHactl(t, old, "certs", "renew", "admin.conf")
	f.edit(t, f.Versions().Kubernetes, f.Next().Kubernetes)
	f.change(t, apply)
	must(t, old, "sh", "-c", "ls -d /etc/kubernetes/tmp/hactl-certs-* /etc/kubernetes/tmp/hactl-backup-*")
	name := saveStored(t, old)
	f.change(t, "encryption rotate --allow-outage")
	needles = append(needles, keyParts(t, old)...)

	f.edit(t, "cp-1,", "cp-1, absent: true,")
	f.file += "- {name: cp-2, address: 10.0.0.12, role: control-plane}\n"
	f.removes(t, old, apply, needles)
	must(t, heir, "sh", "-c", "ls /var/lib/hactl/encryption-keys/*history*")

	f.edit(t, "- {name: cp-1, absent: true, address: 10.0.0.11, role: control-plane}\n", "")
	kubectl(t, heir, "delete", "configmap/marked", "secret/earlier")
	f.change(t, "recover --skip-check --allow-data-loss --snapshot "+name)
	hasEarlierObjects(t, heir)
}

// TestAllPlanesReplaced replaces three control planes in turn, each by the machine that has left before it. The snapshots
// of all three can then be restored.
func TestAllPlanesReplaced(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "replaced-planes", ControlPlanes: 4}, "stacked")
	installCrictl(t, f.Lab)
	f.useLabNetwork(t)
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nsecretsEncryption: true\n")
	head, _, _ := strings.Cut(f.file, "- {name: cp-1")
	describe := func(absent int, present ...int) {
		f.file = head
		for _, n := range present {
			f.file += fmt.Sprintf("- {name: cp-%[1]d, address: 10.0.0.1%[1]d, role: control-plane}\n", n)
		}
		if absent > 0 {
			f.file += fmt.Sprintf("- {name: cp-%[1]d, address: 10.0.0.1%[1]d, role: control-plane, absent: true}\n", absent)
		}
	}
	const apply = "apply --skip-check"
	describe(0, 1, 2, 3)
	f.change(t, apply)
	first := f.Node("cp-1")
	kubectl(t, first, "create", "configmap", "marked", "--from-literal=value="+marked)
	kubectl(t, first, "create", "secret", "generic", "earlier", "--from-literal=value=secret")
	var saved []string
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		saved = append(saved, saveStored(t, f.Node(name)))
	}

	for i, present := range [][]int{{2, 3, 4}, {3, 4, 1}, {4, 1, 2}} {
		describe(i+1, present...)
		f.change(t, apply, "has taken over snapshots")
	}

	describe(0, 4, 1, 2)
	for _, name := range saved {
		f.cluster(t, "snapshot verify "+name, 0, "A restore would bring back the cluster.")
	}
	kubectl(t, first, "delete", "configmap/marked", "secret/earlier")
	f.change(t, "recover --skip-check --allow-data-loss --snapshot "+saved[2])
	hasEarlierObjects(t, first)
}

func hasEarlierObjects(t *testing.T, cp *nodes.Node) {
	t.Helper()
	got := kubectl(t, cp, "get", "configmap/marked", "secret/earlier", "-o", "jsonpath={.items[*].data.value}")
	if want := marked + " c2VjcmV0"; got != want {
		t.Errorf("the restored objects have %q, want %q", got, want)
	}
}

func removesEtcdHost(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "removed-etcd", ControlPlanes: 1, EtcdHosts: 3}, "single")
	installCrictl(t, f.Lab)
	f.useLabNetwork(t)
	f.file += threeEtcdHosts
	const apply = "apply --skip-check --allow-outage"
	f.change(t, apply)
	old := f.Node("etcd-3")
	kubectl(t, f.Node("cp-1"), "create", "configmap", "marked", "--from-literal=value="+marked)
	needles := keyParts(t, old)

	mustHactl(t, old, "certs", "renew", "all")
	beginEtcdUpgrade(t, old)
	name := saveStored(t, old)
	f.edit(t, "etcd-3,", "etcd-3, absent: true,")
	f.removes(t, old, apply, append(needles, keyParts(t, old)...))
	f.cluster(t, "snapshot verify "+name, 0, "etcd-1 has restored")
}

// beginEtcdUpgrade leaves what an upgrade does, without a second release to build: the new program ends at once, and
// the host goes back.
func beginEtcdUpgrade(t *testing.T, n *nodes.Node) {
	t.Helper()
	version := must(t, n, "sh", "-c", `etcd --version | sed -n 's/^etcd Version: \([0-9]*\.[0-9]*\).*/\1.99/p'`)
	must(t, n, "sh", "-ec", `mkdir -p $0/$1; cd $0; cp /bin/true $1/etcdctl; cp /bin/true $1/etcdutl
		printf '#!/bin/sh\n[ "$1" = --version ] && echo etcd Version: %s\n' $2 >$1/etcd; chmod +x $1/etcd
		tar -czf $1.tar.gz $1; sha256sum $1.tar.gz >SHA256SUMS`,
		build.MirrorDir+"/github.com/etcd-io/etcd/releases/download/v"+version, "etcd-v"+version+"-linux-"+runtime.GOARCH, version)
	if o := hactl(t, n, "etcd", "upgrade", version, "--mirror", build.MirrorDir); o.code != 1 {
		t.Fatalf("exit code %d:\n%s", o.code, o.stderr)
	}
	must(t, n, "ls", "/var/lib/hactl/before-etcd-upgrade.snapshot")
}

// saveStored returns the name of a new snapshot that is not encrypted.
func saveStored(t *testing.T, n *nodes.Node) string {
	t.Helper()
	var saved snapshot.Stored
	result(t, mustHactl(t, n, "etcd", "snapshot", "save", "--plain", "-o", "json").stdout, &saved)
	return path.Base(saved.Name)
}

// removes applies the file, in which a host is absent. Its disk must have some of the needles before, and none afterwards.
func (f *fleetLab) removes(t *testing.T, n *nodes.Node, apply string, needles []string) {
	t.Helper()
	needles = append(needles, marked)
	if found := searchDisk(t, n, needles, "/etc/kubernetes/tmp", "/var/lib/hactl"); len(found) < 2 {
		t.Fatalf("before its removal, the search finds only %q on %s", found, n.Name())
	}
	f.change(t, apply, "has taken over snapshots")
	if found := searchDisk(t, n, needles, "/"); len(found) > 0 {
		t.Errorf("%s keeps keys or data in %q", n.Name(), found)
	}
	f.cluster(t, apply, 0, "Nothing to do.")
}

// keyParts returns a secret part of each key that a host has for its cluster, as the files have it.
func keyParts(t *testing.T, n *nodes.Node) []string {
	t.Helper()
	// A long key begins with its public part, and a short one ends with it.
	const script = `for file in $(grep -rl 'PRIVATE KEY' /etc/kubernetes/pki /var/lib/kubelet/pki); do
			sed -n '/BEGIN.*PRIVATE/,/END/{/-----/!p}' $file | awk '{line[NR] = $0} END {i = NR > 4 ? NR - 1 : 1; print line[i]}'
		done
		cat /etc/kubernetes/*.conf | awk '/client-key-data/ {print substr($2, length($2) - 180, 100)}'
		cat /etc/kubernetes/pki/hactl-encryption*.yaml | sed -n 's/.*secret: "\(.*\)".*/\1/p'`
	keys := strings.Fields(run(t, n, "sh", "-c", script).stdout)
	if len(keys) < 4 {
		t.Fatalf("%s has only %d keys", n.Name(), len(keys))
	}
	return keys
}

// searchDisk returns the files below some directories that contain one of the needles.
func searchDisk(t *testing.T, n *nodes.Node, needles []string, dirs ...string) []string {
	t.Helper()
	const script = `find "$@" \( -path /proc -o -path /sys -o -path /dev -o -fstype proc -o -fstype sysfs \) -prune -o -type f -size +0 \
		-exec env LC_ALL=C grep -laF -e "$0" -- {} +`
	return strings.Fields(run(t, n, append([]string{"sh", "-c", script, strings.Join(needles, "\n")}, dirs...)...).stdout)
}
