//go:build linux

package build

import (
	"context"
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"
)

// arm64Script defines the shell functions that turn a root file system into one for arm64.
//
//go:embed scripts/arm64.sh
var arm64Script string

// EnsureArm64 is EnsureBare on amd64, with a mirror that also serves a machine with arm64 and Debian's
// containerd. Images are multi-platform indexes; of etcd's, only the one that hactl takes.
func EnsureArm64(ctx context.Context, o Options) (*Artifacts, error) {
	a, err := EnsureBare(ctx, o)
	if err != nil {
		return nil, err
	}
	native, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	root, err := native.root(ctx)
	if err != nil {
		return nil, err
	}
	cross := *native
	cross.arch = "arm64"
	cross.versions.Etcd = NewestEtcd(native.versions.Etcd)
	bins, err := cross.crossCompile(ctx)
	if err != nil {
		return nil, err
	}
	dir := func(name string) string { return filepath.Dir(bins.path(name)) }
	a.Mirror.Files, err = cross.script(ctx, "releases", releasesScript, "ARCH="+cross.arch, "BESIDE="+a.Mirror.Files,
		"VERSION="+cross.versions.Kubernetes, "KUBERNETES="+dir("kubelet"), "CNI="+dir("bridge"), "CRICTL="+dir("crictl"))
	if err != nil {
		return nil, err
	}
	a.Mirror.Images, err = cross.withArm64Images(ctx, a.Mirror.Images, filepath.Join(root, "root"), bins)
	return a, err
}

// crossCompile returns the programs that a machine with its own containerd needs.
func (b *builder) crossCompile(ctx context.Context) (binaries, error) {
	kubernetes := b.component("kubernetes")
	delete(kubernetes.programs, "k8s.io/kubernetes/cmd/kubeadm")
	bins := binaries{}
	for _, c := range []component{
		kubernetes, b.component("cni"), b.component("coredns"), b.nodeTools(ctx), b.policyController(ctx), b.component("tools"),
	} {
		c.arch = b.arch
		if err := b.addComponent(ctx, bins, c.alone(ctx)); err != nil {
			return nil, err
		}
	}
	etcd, err := b.etcdServer(ctx, b.versions.Etcd)
	bins.add(etcd, "etcd")
	return bins, err
}

// withArm64Images returns a copy of a registry's storage, in which the images have a second platform.
func (b *builder) withArm64Images(ctx context.Context, storage, nativeRoot string, bins binaries) (string, error) {
	const convert = `cp -a "$ROOT" root; download_arm64 busybox-static; become_arm64`
	entry, err := b.script(ctx, "debian-arm64", arm64Script+convert, "ROOT="+nativeRoot)
	if err != nil {
		return "", err
	}
	root := filepath.Join(entry, "root")
	images, err := b.imagesWithPodNetwork(ctx)
	if err != nil {
		return "", err
	}
	ipset, err := b.ipsetFiles(ctx, nativeRoot)
	if err != nil {
		return "", err
	}
	key := digest(storage, root, ipset, bins.key(sortedKeys(bins)...), fmt.Sprint(images))
	return b.cache.ensure(ctx, "registry", key, func(ctx context.Context, dir string) error {
		defer b.log.during("add arm64 to the image registry", nil)()
		if err := output(ctx, nil, "cp", "-a", storage+"/.", dir); err != nil {
			return err
		}
		proxy, err := arm64ProxyLayer(ctx, nativeRoot, root)
		if err != nil {
			return err
		}
		layers := b.layersWith(proxy, bins)
		layers["flannel"] = flannelLayer(proxy, bins.path("flanneld"), filepath.Join(root, "usr/bin/busybox"))
		layers["kube-router"] = routerLayer(proxy, bins.path("kube-router"), ipset, filepath.Join(root, "usr/bin/busybox"))
		return addPlatform(dir, b.arch, layers, images)
	})
}

// arm64ProxyLayer has the counterparts of the files in the native layer, because arm64's ldd does not run here.
func arm64ProxyLayer(ctx context.Context, nativeRoot, root string) (layer, error) {
	native, err := proxyLayer(ctx, nativeRoot)
	if err != nil {
		return layer{}, err
	}
	counterpart := strings.NewReplacer("x86_64-linux-gnu", "aarch64-linux-gnu", "lib64/ld-linux-x86-64.so.2", "lib/ld-linux-aarch64.so.1")
	l := layer{files: map[string]string{}, links: native.links}
	for name := range native.files {
		if err := l.addFrom(root, counterpart.Replace(name)); err != nil {
			return layer{}, err
		}
	}
	return l, nil
}
