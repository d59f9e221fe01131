//go:build linux

package build

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// nodeFiles are added to the root file system of every node.
//
//go:embed all:nodefiles
var nodeFiles embed.FS

// installed maps programs to their directories on a node.
var installed = map[string][]string{
	"usr/bin":       {"kubelet", "kubectl", "kubeadm"},
	"usr/local/bin": {"containerd", "containerd-shim-runc-v2", "ctr", "etcd", "etcdctl", "etcdutl"},
	"opt/cni/bin":   {"bridge", "host-local", "loopback", "portmap"},
}

// oldContainerdConfig is that of nodefiles for containerd 1.x. It takes the tag of pause.
const oldContainerdConfig = `version = 2

[plugins.'io.containerd.grpc.v1.cri']
  sandbox_image = 'registry.k8s.io/pause:%s'
  restrict_oom_score_adj = true
`

// nodeLayer returns the directory to use as an overlay on the root file system.
func (b *builder) nodeLayer(ctx context.Context, bins binaries) (string, error) {
	files, err := digestTree(nodeFiles, "nodefiles")
	if err != nil {
		return "", err
	}
	var names []string
	for _, folder := range sortedKeys(installed) {
		names = append(names, installed[folder]...)
	}
	parts := []string{files, bins.key(names...), b.versions.Pause, "1"}
	crictl, err := b.crictlForKubeadm(ctx)
	if err != nil {
		return "", err
	}
	if crictl = cmp.Or(crictl, bins.path("crictl")); crictl != "" {
		parts = append(parts, crictl)
	}
	key := digest(append(parts, b.others.keys()...)...)
	return b.cache.ensure(ctx, "node", key, func(_ context.Context, dir string) error {
		if err := b.fillNodeLayer(dir, bins); err != nil || crictl == "" {
			return err
		}
		return linkOrCopy(crictl, filepath.Join(dir, "usr/local/bin/crictl"))
	})
}

func (b *builder) fillNodeLayer(dir string, bins binaries) error {
	settings, err := fs.Sub(nodeFiles, "nodefiles")
	if err != nil {
		return err
	}
	if err := b.copySettings(settings, dir); err != nil {
		return err
	}
	if b.distributed {
		config := fmt.Appendf(nil, oldContainerdConfig, b.versions.Pause)
		if err := os.WriteFile(filepath.Join(dir, "etc/containerd/config.toml"), config, 0o644); err != nil {
			return err
		}
	}
	for folder, names := range installed {
		for _, name := range names {
			if _, has := bins[name]; !has { // only tests need it
				continue
			}
			if err := linkOrCopy(bins.path(name), filepath.Join(dir, folder, name)); err != nil {
				return err
			}
		}
	}
	if err := b.installReleases(dir, bins); err != nil {
		return err
	}
	// A journal on disk can be read after a node lost power.
	if err := os.MkdirAll(filepath.Join(dir, "var/log/journal"), 0o755); err != nil {
		return err
	}
	links := map[string]string{
		"etc/systemd/system/default.target":                        "/usr/lib/systemd/system/multi-user.target",
		"etc/systemd/system/sysinit.target.wants/lab-node.service": "/usr/lib/systemd/system/lab-node.service",
		// kubectl works without a flag once the node has an admin.conf.
		"root/.kube/config": "/etc/kubernetes/admin.conf",
	}
	for name, target := range links {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.Symlink(target, file); err != nil {
			return err
		}
	}
	return nil
}

// copySettings writes the embedded files with their modes, which embed drops.
func (b *builder) copySettings(settings fs.FS, dir string) error {
	return fs.WalkDir(settings, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file := filepath.Join(dir, name)
		switch name {
		case "root":
			return os.Mkdir(file, 0o700)
		case ".":
			return nil
		}
		if entry.IsDir() {
			return os.Mkdir(file, 0o755)
		}
		data, err := fs.ReadFile(settings, name)
		if err != nil {
			return err
		}
		mode := os.FileMode(0o644)
		if path.Dir(name) == "usr/lib/hactl-lab" {
			mode = 0o755
		}
		return os.WriteFile(file, []byte(strings.ReplaceAll(string(data), "pause:PAUSE", "pause:"+b.versions.Pause)), mode)
	})
}

// linkOrCopy hard-links a file that never changes, or copies it to another file
// system.
func linkOrCopy(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	source, err := filepath.EvalSymlinks(from)
	if err != nil {
		return err
	}
	if err := os.Link(source, to); err == nil {
		return nil
	}
	data, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o755)
}
