//go:build linux && e2e

package e2e

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	pkiDir = "/etc/kubernetes/pki"
	// handDir is the directory of files that were copied by hand.
	handDir = "/root/certs"
)

const initFile = "/root/init.yaml"

const (
	savedFile = "/root/saved.snapshot"
	bigMaps   = 110 // of 900 kB each
)

// copyFile copies a file to another node and path.
func copyFile(t *testing.T, from *nodes.Node, file string, to *nodes.Node, target string) {
	t.Helper()
	data, err := from.ReadFile(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	must(t, to, "mkdir", "-p", path.Dir(target))
	if err := to.WriteFile(t.Context(), target, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// copyDir copies all files below a directory to another node and path.
func copyDir(t *testing.T, from *nodes.Node, dir string, to *nodes.Node, target string) {
	t.Helper()
	for file := range strings.FieldsSeq(must(t, from, "find", dir, "-type", "f")) {
		copyFile(t, from, file, to, path.Join(target, strings.TrimPrefix(file, dir)))
	}
}

// byOthers matches files that the services of a node write, and the records of a passed check. A dry run does
// not list them.
var byOthers = regexp.MustCompile(`^(/var/lib/hactl/last-worked|/var/lib/containerd|/var/lib/etcd/member|/var/lib/kubelet/(pki|pods|plugins|plugins_registry|` +
	`device-plugins|checkpoints|actuated_pods_state|allocated_pods_state|cpu_manager_state|memory_manager_state|dra_manager_state|pod-resources|pods-api|userns|image_manager|\.lock)|` +
	`/var/log|/var/lib/systemd|/var/cache|/var/tmp|/etc/\.updated|/var/\.updated|/opt/cni|/etc/cni|/var/lib/cni|/var/lib/dbus|/usr/libexec/kubernetes|/tmp)(/|$)|/\.[^/]*\.lock$`)

// machineFiles returns the mode and digest of every file and directory on the
// machine's disk.
func machineFiles(t *testing.T, n *nodes.Node) map[string]string {
	t.Helper()
	const script = `no='-path /var/lib/containerd -o -path /usr -o -path /proc -o -path /sys -o -path /run -o -path /dev'
nor="$no -o -path /var/lib/etcd/member -o -path /var/log"
for d in / /var/lib/kubelet /var/lib/etcd; do
find $d -xdev \( $no \) -prune -o -type d -printf 'd %m - %p\n'
find $d -xdev \( $nor \) -prune -o -type f -size -10M -printf 'f %m - %p\n'
find $d -xdev \( $nor \) -prune -o -type f -size -10M -print0 | xargs -0 -r sha256sum -- || true
done`
	out := map[string]string{}
	for line := range strings.Lines(must(t, n, "sh", "-c", script)) {
		line = strings.TrimSuffix(line, "\n")
		if sum, file, ok := strings.Cut(line, "  "); ok && len(sum) == 64 {
			if at := out[file]; at != "" {
				out[file] = strings.TrimSuffix(at, "-") + sum
			}
			continue
		}
		if parts := strings.SplitN(line, " ", 4); len(parts) == 4 && !byOthers.MatchString(parts[3]) {
			out[parts[3]] = strings.Join(parts[:3], " ")
		}
	}
	return out
}

// manifests returns the hashes of a node's static pods.
func manifests(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return must(t, n, "sh", "-c", "cd /etc/kubernetes/manifests && ls -A && sha256sum *.yaml")
}

// firstSnapshot waits for the snapshot that init has begun in the background, and returns its path.
func firstSnapshot(t *testing.T, n *nodes.Node) string {
	t.Helper()
	must(t, n, "systemctl", "start", "hactl-snapshots.service") // waits for a run that has begun
	files := strings.Fields(must(t, n, "find", snapshotDir, "-name", "*.snapshot"))
	if len(files) != 1 {
		t.Fatalf("the timer of %s has saved %q, want one snapshot", n.Name(), files)
	}
	return files[0]
}
