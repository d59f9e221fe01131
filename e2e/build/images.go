//go:build linux

package build

import (
	"cmp"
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

// images returns the images of the lab.
func (b *builder) images() []image {
	list := append(b.versions.images(""),
		image{name: registry + "pause:" + b.versions.Pause, layers: []string{"pause"}, entrypoint: []string{"/pause"}},
		image{name: EchoImage, layers: []string{"echo"}, entrypoint: []string{"/echo"}})
	if b.earlier != nil {
		for _, i := range b.earlier.images(earlier) {
			if !slices.ContainsFunc(list, func(have image) bool { return have.name == i.name }) {
				list = append(list, i)
			}
		}
	}
	return list
}

// images returns the images of a release. The prefix is that of its programs.
func (v Versions) images(prefix string) []image {
	kube := func(name string, layers ...string) image {
		return image{name: registry + name + ":" + v.Kubernetes, layers: append([]string{prefix + "kubernetes"}, layers...)}
	}
	return []image{
		kube("kube-apiserver"), kube("kube-controller-manager"), kube("kube-scheduler"),
		kube("kube-proxy", "proxy"),
		{name: registry + "etcd:" + v.Etcd, layers: []string{prefix + "etcd"}},
		{name: registry + "coredns/coredns:" + v.CoreDNS, layers: []string{"coredns"}, entrypoint: []string{"/coredns"}},
	}
}

// layers returns the layers of the images. All Kubernetes components share one.
func (b *builder) layers(ctx context.Context, root string, bins binaries) (map[string]layer, error) {
	proxy, err := proxyLayer(ctx, root)
	if err != nil {
		return nil, err
	}
	proxy.files["usr/local/bin/kube-proxy"] = bins.path("shield")
	all := map[string]layer{
		"proxy":   proxy,
		"coredns": {files: map[string]string{"coredns": bins.path("coredns")}},
		"pause":   {files: map[string]string{"pause": bins.path("pause")}},
		"echo":    {files: map[string]string{"echo": bins.path("echo")}},
	}
	for _, prefix := range b.releases() {
		program := func(name string) string { return cmp.Or(bins.path(prefix+name), bins.path(name)) }
		kubernetes := layer{files: make(map[string]string), dirs: map[string]os.FileMode{"tmp": 0o777 | 0o1000}}
		for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			kubernetes.files["usr/local/bin/"+name] = program(name)
		}
		kubernetes.files["usr/local/lib/hactl-lab/kube-proxy"] = program("kube-proxy")
		etcd := layer{files: make(map[string]string)}
		for _, name := range []string{"etcd", "etcdctl", "etcdutl"} {
			etcd.files["usr/local/bin/"+name] = program(name)
		}
		all[prefix+"kubernetes"], all[prefix+"etcd"] = kubernetes, etcd
	}
	return all, nil
}

// releases returns the prefixes of the programs of all releases on the nodes.
func (b *builder) releases() []string {
	if b.earlier == nil {
		return []string{""}
	}
	return []string{"", earlier}
}

// proxyLayer returns a layer with the programs that kube-proxy runs and their
// libraries, from the nodes' root file system.
func proxyLayer(ctx context.Context, root string) (layer, error) {
	l := layer{files: make(map[string]string), links: make(map[string]string)}
	plugins, err := filepath.Glob(filepath.Join(root, "usr/lib/*/xtables/*.so"))
	if err != nil {
		return l, err
	}
	names := []string{"usr/sbin/xtables-nft-multi", "usr/sbin/nft", "usr/sbin/conntrack"}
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
