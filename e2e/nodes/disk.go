//go:build linux

package nodes

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/e2e/build"
)

// disks are the directories of a node that are directly on this machine's file
// system: containerd's overlays do not work on an overlay, and etcd's writes must
// reach a real disk.
var disks = map[string]string{
	"containerd": "/var/lib/containerd",
	"kubelet":    "/var/lib/kubelet",
	"etcd":       "/var/lib/etcd",
}

// format creates an empty disk for the node: an overlay on the shared root file
// system, and the directories that cannot be on an overlay.
func (n *Node) format(ctx context.Context) error {
	for _, name := range []string{"upper", "work", "root", "kubelet", "etcd"} {
		mode := os.FileMode(0o755)
		if name == "etcd" {
			mode = 0o700
		}
		if err := os.MkdirAll(n.dir(name), mode); err != nil {
			return err
		}
	}
	for name, data := range n.identity() {
		file := n.dir("upper", name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		mode := os.FileMode(0o644)
		if name == connectionFile { // NetworkManager ignores a file that others can read
			mode = 0o600
		}
		if err := os.WriteFile(file, data, mode); err != nil {
			return err
		}
	}
	for _, unit := range n.units() {
		link := n.dir("upper/etc/systemd/system/multi-user.target.wants", unit)
		if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
			return err
		}
		if err := os.Symlink("/usr/lib/systemd/system/"+unit, link); err != nil {
			return err
		}
	}
	artifacts := n.lab.record.Artifacts
	if err := copyImages(ctx, artifacts.Containerd, n.dir("containerd")); err != nil {
		return err
	}
	if n.System() != build.Debian {
		artifacts.NodeLayer, artifacts.Root = n.lab.record.Other.Layer, n.lab.record.Other.Root
	}
	options := fmt.Sprintf("lowerdir=%s:%s,upperdir=%s,workdir=%s", artifacts.NodeLayer, artifacts.Root, n.dir("upper"), n.dir("work"))
	return quietly(n.lab.inLab(ctx, "mount", "-t", "overlay", "-o", options, n.name, n.dir("root")))
}

// erase deletes the disk of a node that is off.
func (n *Node) erase(ctx context.Context) error {
	if err := quietly(n.lab.inLab(ctx, "umount", n.dir("root"))); err != nil {
		return err
	}
	return os.RemoveAll(n.dir())
}

// units returns the services that start at boot on a node of this role.
func (n *Node) units() []string {
	if n.lab.bare() {
		return nil
	}
	if n.role == LoadBalancer {
		return []string{"haproxy.service"}
	}
	return []string{"containerd.service", "kubelet.service"}
}

// identity returns the files that are specific to the node.
func (n *Node) identity() map[string][]byte {
	id := sha256.Sum256([]byte(n.lab.name + "/" + n.name))
	files := map[string][]byte{
		"etc/hostname":   []byte(n.name + "\n"),
		"etc/machine-id": []byte(hex.EncodeToString(id[:16]) + "\n"),
		"etc/hosts":      n.lab.hosts(n),
		// Nothing listens there, so every query is refused at once. With
		// 127.0.0.1, CoreDNS would detect a loop.
		"etc/resolv.conf":        []byte("nameserver " + gateway.String() + "\n"),
		"etc/hactl-lab/node.env": fmt.Appendf(nil, "ADDRESS=%s/%d\nGATEWAY=%s\n", n.address, n.lab.record.Network.bits(), gateway),
	}
	// In a container with cgroup v1, systemd can miss the end of a user's manager, and the next login then hangs.
	files["etc/systemd/logind.conf.d/lab.conf"] = []byte("[Login]\nUserStopDelaySec=infinity\n")
	n.configureNetwork(files)
	// Preflight reads this file where the kernel has no /proc/config.gz.
	kernelConfig := "boot/config-" + kernelRelease()
	options, err := os.ReadFile("/" + kernelConfig)
	if err == nil {
		files[kernelConfig] = options
	}
	switch {
	case n.role == LoadBalancer && !n.lab.bare():
		files[strings.TrimPrefix(haproxyFile, "/")] = n.lab.balancerConfig()
	case !n.lab.groups.unified:
		files["etc/hactl-lab/kubelet.conf.d/20-cgroup-v1.conf"] = []byte(`# This machine has cgroup v1, which the kubelet refuses by default.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
`)
	}
	return files
}

// hosts returns the node's /etc/hosts: all nodes, and api.lab for the API.
func (l *Lab) hosts(n *Node) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "127.0.0.1 localhost\n::1 localhost\n")
	for _, m := range l.Nodes() {
		fmt.Fprintf(&b, "%s %s\n", m.address, m.name)
	}
	if host, _, ok := strings.Cut(l.Endpoint(), ":"); ok {
		fmt.Fprintf(&b, "%s api.lab\n", host)
	}
	return []byte(b.String())
}

// copyImages creates a node's /var/lib/containerd with all images.
//
// Blobs and unpacked layers never change, so they are hard links: these cost no time
// and no space, and the nodes share one copy in memory. A test that damages an image
// must replace a file, never write into it. Only the databases are copied.
func copyImages(ctx context.Context, template, dir string) error {
	if err := quietly(exec.CommandContext(ctx, "cp", "-al", template, dir)); err != nil {
		// On another file system, only a copy is possible.
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		return quietly(exec.CommandContext(ctx, "cp", "-a", "--reflink=auto", template, dir))
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (entry.Name() == "blobs" || entry.Name() == "snapshots") {
			return filepath.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return errors.Join(os.Remove(path), os.WriteFile(path, data, 0o600))
	})
}
