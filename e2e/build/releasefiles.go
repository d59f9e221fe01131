//go:build linux

package build

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
)

// Directories on nodes that can be upgraded.
const (
	// Next has the kubelet, kubectl and kubeadm of the last release on the way.
	Next = "/usr/local/lib/hactl-lab/next"
	// MirrorDir has those of all releases, laid out for hactl's --mirror.
	MirrorDir = "/usr/local/lib/hactl-lab/mirror"
)

// ProgramsDir returns the directory on a node with the kubelet, kubectl and kubeadm of a
// version such as v1.31.4. kubectl is always the current one.
func ProgramsDir(version string) string { return path.Join(path.Dir(Next), version) }

// installReleases replaces the current programs in a node's layer with those of the first
// release, and adds those of all releases.
func (b *builder) installReleases(layer string, bins binaries) error {
	if len(b.others.kubernetes) == 0 {
		return nil
	}
	first, last := b.others.kubernetes[0], b.others.kubernetes[len(b.others.kubernetes)-1]
	for file, dir := range map[string]string{
		"usr/bin/kubelet": first.dir, "usr/bin/kubeadm": first.dir, "usr/local/bin/etcd": b.others.etcd[first.Etcd],
	} {
		if err := os.Remove(filepath.Join(layer, file)); err != nil {
			return err
		}
		if err := linkOrCopy(filepath.Join(dir, path.Base(file)), filepath.Join(layer, file)); err != nil {
			return err
		}
	}
	for _, r := range b.others.kubernetes {
		published := path.Join(MirrorDir, "dl.k8s.io/release", r.Kubernetes, "bin/linux", b.arch)
		for _, program := range []string{filepath.Join(r.dir, "kubelet"), filepath.Join(r.dir, "kubeadm"), bins.path("kubectl")} {
			if err := publish(program, filepath.Join(layer, published)); err != nil {
				return err
			}
		}
		if err := os.Symlink(published, filepath.Join(layer, ProgramsDir(r.Kubernetes))); err != nil {
			return err
		}
	}
	return os.Symlink(ProgramsDir(last.Kubernetes), filepath.Join(layer, Next))
}

// publish puts a program and its checksum into dir, as Kubernetes publishes them.
func publish(program, dir string) error {
	file := filepath.Join(dir, filepath.Base(program))
	if err := linkOrCopy(program, file); err != nil {
		return err
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file+".sha256", fmt.Appendf(nil, "%x", sha256.Sum256(data)), 0o644)
}
