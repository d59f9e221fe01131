//go:build linux

package build

import (
	"context"
	_ "embed"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Mirror has what bare nodes download, and the servers for it. Like Artifacts, it is read-only.
type Mirror struct {
	Files    string // release files below their host names, and Debian's packages below debian/
	Images   string // the storage of a registry
	Busybox  string // serves Files
	Registry string // serves Images
}

//go:embed scripts/bare.sh
var bareScript string

// EnsureBare is Ensure for nodes with systemd and sshd, but no Kubernetes software, no load
// balancer and no image.
func EnsureBare(ctx context.Context, o Options) (*Artifacts, error) {
	a, err := Ensure(ctx, o)
	if err != nil {
		return nil, err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	bins, err := b.mirrorBinaries(ctx, o)
	if err != nil {
		return nil, err
	}
	bare, err := b.script(ctx, "bare", bareScript, "ROOT="+a.Root, "NODE="+a.NodeLayer)
	if err != nil {
		return nil, err
	}
	mirror := Mirror{Busybox: filepath.Join(bare, "busybox"), Registry: filepath.Join(bare, "docker-registry")}
	if mirror.Files, err = b.releaseFiles(ctx, a, bare, bins); err != nil {
		return nil, err
	}
	if mirror.Images, err = b.registryStorage(ctx, a.Root, mirror, bins); err != nil {
		return nil, err
	}
	if b.suite != nodeSuite() {
		if bare, mirror.Files, err = b.otherDebian(ctx, a.NodeLayer, mirror.Files); err != nil {
			return nil, err
		}
	}
	a.Root, a.NodeLayer, a.Containerd = filepath.Join(bare, "root"), filepath.Join(bare, "layer"), filepath.Join(bare, "empty")
	a.Mirror = mirror
	return a, nil
}

// otherDebian returns the bare node of b.suite, and the mirror's files with the packages of that
// release. Images and release files are the same for every Debian.
func (b *builder) otherDebian(ctx context.Context, layer, files string) (bare, mirror string, err error) {
	root, err := b.rootOf(ctx, b.suite)
	if err != nil {
		return "", "", err
	}
	bare, err = b.script(ctx, "bare", bareScript, "ROOT="+filepath.Join(root, "root"), "NODE="+layer)
	if err != nil {
		return "", "", err
	}
	mirror, err = b.withPackagesOf(ctx, bare, files)
	return bare, mirror, err
}

// withPackagesOf returns the mirror's files with the packages for another bare node.
func (b *builder) withPackagesOf(ctx context.Context, bare, files string) (string, error) {
	const replace = `set -eu; cp -al "$FILES/." .; rm -r debian; cp -al "$BARE/debian" debian`
	return b.script(ctx, "releases", replace, "FILES="+files, "BARE="+bare)
}

// mirrorBinaries returns the binaries of all nodes, and those that only the mirror has.
func (b *builder) mirrorBinaries(ctx context.Context, o Options) (binaries, error) {
	bins, err := b.binaries(ctx)
	if err != nil {
		return nil, err
	}
	tools := b.nodeTools(ctx)
	dir, key, err := b.programs(ctx, tools)
	if err != nil {
		return nil, err
	}
	for _, name := range tools.names() {
		bins[name] = binary{path: filepath.Join(dir, name), key: key}
	}
	if err := b.addComponent(ctx, bins, b.policyController(ctx)); err != nil {
		return nil, err
	}
	kine, err := Kine(ctx, o)
	bins["kine"] = binary{path: kine, key: kine}
	return bins, err
}

// script returns a cache entry that a shell script fills. The script runs in the entry's
// directory with these variables, and its mounts end with it.
func (b *builder) script(ctx context.Context, kind, script string, variables ...string) (string, error) {
	return b.cache.ensure(ctx, kind, digest(append(variables, script)...), func(ctx context.Context, dir string) error {
		done := b.log.during("assemble the files for "+kind, nil)
		defer done()
		argv := slices.Concat([]string{"env", "-C", dir}, variables, proxySettings(ctx), []string{"sh", "-c", script})
		return output(ctx, &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}, argv...)
	})
}

//go:embed scripts/releases.sh
var releasesScript string

// releaseFiles packs the binaries as their projects publish them. The names and formats are
// written down apart from hactl's own, so that a change on one side fails a test.
func (b *builder) releaseFiles(ctx context.Context, a *Artifacts, bare string, bins binaries) (string, error) {
	dir := func(name string) string { return filepath.Dir(bins.path(name)) }
	runc, noRunc := b.runc(ctx)
	newEtcd, noNewEtcd := b.etcdServer(ctx, NewestEtcd(b.versions.Etcd))
	oldEtcd, noOldEtcd := b.etcdServer(ctx, earlierEtcd)
	flawed, noFlawed := b.containerdAs(ctx, "v2.4.3")
	fixed, noFixed := b.containerdAs(ctx, "v2.4.4")
	if err := errors.Join(noRunc, noNewEtcd, noOldEtcd, noFlawed, noFixed); err != nil {
		return "", err
	}
	return b.script(ctx, "releases", releasesScript,
		"ARCH="+b.arch, "BARE="+bare, "OTHERS="+filepath.Join(a.NodeLayer, MirrorDir), "VERSION="+b.versions.Kubernetes,
		"KUBERNETES="+dir("kubelet"), "CNI="+dir("bridge"), "CRICTL="+dir("crictl"), "KINE="+dir("kine"), "RUNC="+runc,
		"CONTAINERD="+dir("containerd"), "CONTAINERD_243="+flawed, "CONTAINERD_244="+fixed,
		"ETCD="+dir("etcd"), "ETCD_373="+oldEtcd, "ETCD_375="+newEtcd)
}

//go:embed scripts/machine.sh
var machineScript string

// Guest is what a virtual machine has beyond a bare one.
type Guest struct {
	// Packages are Debian's.
	Packages []string
	// Carried are directories of the cache, relative to it. The machine has them below CarriedDir.
	Carried []string
	// Arm64 replaces amd64. The mirror has no packages for such a machine; see EnsureArm64 for the rest.
	Arm64 bool
	// SlowClock makes time pass more slowly on an amd64 machine, as it always does on arm64.
	SlowClock bool
}

// CarriedDir is a directory of a virtual machine.
const CarriedDir = "/var/cache/carried"

// Build returns the kernel and the raw disk of a bare machine for QEMU, with swap and
// without any setting of the lab. It takes its address from lab.address on the kernel's command
// line, and admits root with the SSH key beside the disk, "key".
func (g Guest) Build(ctx context.Context, o Options) (kernel, disk string, err error) {
	bare, err := EnsureBare(ctx, o)
	if err != nil {
		return "", "", err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", "", err
	}
	if g.Arm64 {
		b.arch = "arm64"
	}
	dir, err := b.script(ctx, "machine", arm64Script+machineScript, "ROOT="+bare.Root, "ARCH="+b.arch, "NODE="+bare.NodeLayer,
		"PACKAGES="+strings.Join(g.Packages, " "), "CARRIED="+strings.Join(g.Carried, " "))
	return filepath.Join(dir, "kernel"), filepath.Join(dir, "disk"), err
}
