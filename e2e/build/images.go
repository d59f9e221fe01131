//go:build linux

package build

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// registry is kubeadm's prefix of image names. The lab's images only have these
// names: they are built here, and only ever pulled from the lab's own registry.
const registry = "registry.k8s.io/"

// inImages are the programs in the images, and the one that unpacks them.
var inImages = []string{
	"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd", "etcdctl", "etcdutl",
	"coredns", "pause", "echo", "shield", "containerd",
}

// images returns the images of the lab. CoreDNS and pause are the current programs under every tag.
func (b *builder) images() []image {
	list := append(b.versions.images("kubernetes", "etcd"),
		image{name: EchoImage, layers: []string{"echo"}, entrypoint: []string{"/echo"}})
	var others []image
	for _, r := range b.others.kubernetes {
		others = append(others, r.images(r.Kubernetes, r.Etcd)...)
	}
	for _, tag := range sortedKeys(b.others.etcd) {
		others = append(others, image{name: registry + "etcd:" + tag, layers: []string{tag}})
	}
	for _, i := range others {
		if !slices.ContainsFunc(list, func(have image) bool { return have.name == i.name }) {
			list = append(list, i)
		}
	}
	return list
}

// images returns the images of a release, whose programs are in these two layers.
func (v Versions) images(kubernetes, etcd string) []image {
	kube := func(name string, layers ...string) image {
		return image{name: registry + name + ":" + v.Kubernetes, layers: append([]string{kubernetes}, layers...)}
	}
	return []image{
		kube("kube-apiserver"), kube("kube-controller-manager"), kube("kube-scheduler"),
		kube("kube-proxy", "proxy"),
		{name: registry + "etcd:" + v.Etcd, layers: []string{etcd}},
		{name: registry + "coredns/coredns:" + v.CoreDNS, layers: []string{"coredns"}, entrypoint: []string{"/coredns"}},
		{name: registry + "pause:" + v.Pause, layers: []string{"pause"}, entrypoint: []string{"/pause"}},
	}
}

// layers returns the layers of the images. All Kubernetes components share one.
func (b *builder) layers(ctx context.Context, root string, bins binaries) (map[string]layer, error) {
	proxy, err := proxyLayer(ctx, root)
	if err != nil {
		return nil, err
	}
	return b.layersWith(proxy, bins), nil
}

// layersWith is layers with the result of proxyLayer.
func (b *builder) layersWith(proxy layer, bins binaries) map[string]layer {
	proxy.files["usr/local/bin/kube-proxy"] = bins.path("shield")
	all := map[string]layer{
		"proxy":   proxy,
		"coredns": {files: map[string]string{"coredns": bins.path("coredns")}},
		"pause":   {files: map[string]string{"pause": bins.path("pause")}},
		"echo":    {files: map[string]string{"echo": bins.path("echo")}},
	}
	all["kubernetes"] = kubernetesLayer(filepath.Dir(bins.path("kubelet")))
	if b.distributed {
		all["kubernetes"] = all["kubernetes"].withLibraries(proxy)
	}
	all["etcd"] = etcdLayer(bins.path("etcd"), bins)
	for _, r := range b.others.kubernetes {
		if r.Kubernetes != b.versions.Kubernetes {
			// conda-forge's programs need the loader of glibc.
			all[r.Kubernetes] = kubernetesLayer(r.dir).withLibraries(proxy)
		}
	}
	for tag, dir := range b.others.etcd {
		if tag != b.versions.Etcd {
			all[tag] = etcdLayer(filepath.Join(dir, "etcd"), bins)
		}
	}
	return all
}

// kubernetesLayer returns a layer with the components in dir.
func kubernetesLayer(dir string) layer {
	l := layer{files: make(map[string]string), dirs: map[string]os.FileMode{"tmp": 0o777 | 0o1000}}
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		l.files["usr/local/bin/"+name] = filepath.Join(dir, name)
	}
	l.files["usr/local/lib/hactl-lab/kube-proxy"] = filepath.Join(dir, "kube-proxy")
	return l
}

// etcdLayer returns a layer with this server and the current tools.
func etcdLayer(server string, bins binaries) layer {
	l := layer{files: map[string]string{"usr/local/bin/etcd": server}}
	for _, name := range []string{"etcdctl", "etcdutl"} {
		if tool, has := bins[name]; has {
			l.files["usr/local/bin/"+name] = tool.path
		}
	}
	return l
}

// withLibraries adds the shared libraries and links of another layer.
func (l layer) withLibraries(from layer) layer {
	for name, file := range from.files {
		if strings.Contains(name, ".so.") {
			l.files[name] = file
		}
	}
	l.links = from.links
	return l
}

// proxyLayer returns a layer with the programs that kube-proxy runs and their
// libraries, from the nodes' root file system.
func proxyLayer(ctx context.Context, root string) (layer, error) {
	l := layer{files: make(map[string]string), links: make(map[string]string)}
	plugins, err := filepath.Glob(filepath.Join(root, "usr/lib/*/xtables/*.so"))
	if err != nil {
		return l, err
	}
	// flannel's layer is made from this one, and needs bridge.
	names := []string{"usr/sbin/xtables-nft-multi", "usr/sbin/nft", "usr/sbin/conntrack", "usr/sbin/bridge"}
	for _, file := range plugins {
		names = append(names, strings.TrimPrefix(file, root+"/"))
	}
	for _, name := range names {
		if err := l.addFrom(root, name); err != nil {
			return l, err
		}
	}
	libraries, err := sharedLibraries(ctx, root, names)
	if err != nil {
		return l, err
	}
	for _, library := range libraries {
		if err := l.addFrom(root, library); err != nil {
			return l, err
		}
	}
	for _, name := range []string{"iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"} {
		l.links["usr/sbin/"+name] = "xtables-nft-multi"
	}
	// Debian merged these into /usr, but the loader's path is in every program.
	for _, name := range []string{"lib", "lib64", "sbin", "bin"} {
		if target, err := os.Readlink(filepath.Join(root, name)); err == nil {
			l.links[name] = target
		}
	}
	return l, nil
}

// addFrom adds a file of root under the given name, and follows symbolic links.
func (l layer) addFrom(root, name string) error {
	name = strings.TrimPrefix(name, "/")
	for _, merged := range []string{"lib", "lib64", "sbin", "bin"} {
		if rest, ok := strings.CutPrefix(name, merged+"/"); ok {
			target, err := os.Readlink(filepath.Join(root, merged))
			if err != nil {
				break
			}
			name = path.Join(target, rest)
		}
	}
	file := filepath.Join(root, name)
	if target, err := os.Readlink(file); err == nil {
		if path.IsAbs(target) {
			file = filepath.Join(root, target)
		} else {
			file = filepath.Join(filepath.Dir(file), target)
		}
	}
	if _, err := os.Stat(file); err != nil {
		return err
	}
	l.files[name] = file
	return nil
}

// sharedLibraries returns the libraries that these files need, according to the

// loader in root.
func sharedLibraries(ctx context.Context, root string, files []string) ([]string, error) {
	argv := []string{"ldd"}
	for _, file := range files {
		argv = append(argv, "/"+file)
	}
	command := exec.CommandContext(ctx, "/usr/bin/ldd")
	command.Args, command.Dir = argv, "/"
	command.SysProcAttr = &syscall.SysProcAttr{Chroot: root}
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("ldd: %w", err)
	}
	return parseLdd(string(out)), nil
}

// parseLdd returns the absolute paths in the output of ldd: one line for each
// library, either "name => path (address)" or "path (address)". With several files,
// ldd prints "path:" before the libraries of each.
func parseLdd(text string) []string {
	var paths []string
	for line := range strings.Lines(text) {
		for _, field := range strings.Fields(line) {
			if path.IsAbs(field) && !strings.HasSuffix(field, ":") {
				paths = append(paths, field)
				break
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
