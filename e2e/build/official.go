//go:build linux

package build

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// inBundle are the programs that the nodes take from a bundle's archives and images.
var inBundle = []string{
	"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl", "crictl", "etcd", "coredns",
	"containerd", "containerd-shim-runc-v2", "ctr", "bridge", "host-local", "loopback", "portmap",
}

// bundleFile takes the versions of Kubernetes and etcd, and two mirrors.
const bundleFile = `{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration, kubernetesVersion: %q, etcd: {local: {imageTag: %q}}}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
software: {mirror: %q, registryMirror: %q}
hosts: [{name: cp-1, address: 192.0.2.1, role: control-plane}]
`

// official are the projects' own releases, from their sites or from hactl's mirrors.
func (b readyBuilder) official() source {
	mirror, registry := os.Getenv("HACTL_MIRROR"), os.Getenv("HACTL_REGISTRY_MIRROR")
	version, etcd := b.versions.Kubernetes, b.versions.Etcd
	key := digest(version, etcd, b.arch)
	return source{
		what:   "the official programs of Kubernetes " + version,
		takes:  "about 3 minutes on two cores, plus the time of the download",
		cached: b.cache.has("official", key),
		available: func(ctx context.Context) error {
			if mirror != "" {
				return nil
			}
			return answers(ctx, "https://dl.k8s.io/release/"+version+"/bin/linux/"+b.arch+"/kubelet.sha256")
		},
		programs: func(ctx context.Context) (binaries, error) {
			dir, err := b.cache.ensure(ctx, "official", key, func(ctx context.Context, dir string) error {
				return b.unbundle(ctx, dir, fmt.Sprintf(bundleFile, version, etcd, mirror, registry))
			})
			bins := binaries{}
			bins.add(dir, inBundle...)
			return bins, err
		},
	}
}

func answers(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

// unbundle has hactl download and verify what a cluster's file needs, and fills dir with its programs.
func (b readyBuilder) unbundle(ctx context.Context, dir, cluster string) error {
	hactl, err := b.hactl()
	if err != nil {
		return err
	}
	defer b.log.during("download the releases with hactl cluster bundle", nil)()
	file, bundle := filepath.Join(dir, "cluster.yaml"), filepath.Join(dir, "bundle.zip")
	if err := os.WriteFile(file, []byte(cluster), 0o600); err != nil {
		return err
	}
	if err := output(ctx, nil, hactl, "cluster", "bundle", bundle, "--config", file, "--arch", b.arch); err != nil {
		return err
	}
	if err := extractPrograms(bundle, dir); err != nil {
		return err
	}
	for _, name := range inBundle {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("the bundle has no %s", name)
		}
	}
	return os.Remove(bundle)
}

func extractPrograms(bundle, dir string) error {
	archive, err := zip.OpenReader(bundle)
	if err != nil {
		return err
	}
	defer archive.Close()
	text, err := fs.ReadFile(archive, "bundle.json")
	if err != nil {
		return err
	}
	var index struct{ Files map[string]string }
	if err := json.Unmarshal(text, &index); err != nil {
		return err
	}
	for name, sum := range index.Files {
		if slices.Contains(inBundle, path.Base(name)) {
			blob := "blobs/sha256/" + strings.TrimPrefix(sum, "sha256:")
			err = errors.Join(err, withBlob(archive, blob, func(r io.Reader) error { return keepProgram(r, name, dir) }))
		}
	}
	for _, blob := range archive.File {
		err = errors.Join(err, withBlob(archive, blob.Name, func(r io.Reader) error { return extractArchive(r, dir) }))
	}
	return err
}

func withBlob(archive fs.FS, name string, read func(io.Reader) error) error {
	blob, err := archive.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(read(blob), blob.Close())
}

// extractArchive takes the programs of a compressed archive or an image's layer, and ignores other blobs.
func extractArchive(blob io.Reader, dir string) error {
	content := bufio.NewReader(blob)
	if magic, _ := content.Peek(2); !bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		return nil
	}
	plain, err := gzip.NewReader(content)
	if err != nil {
		return err
	}
	files := tar.NewReader(plain)
	for {
		file, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
		case file.Typeflag == tar.TypeReg && file.Mode&0o100 != 0:
			err = keepProgram(files, file.Name, dir)
		case file.Typeflag == tar.TypeLink && slices.Contains(inBundle, path.Base(file.Linkname)):
			err = keepCopy(path.Base(file.Linkname), file.Name, dir)
		}
		if err != nil {
			return err
		}
	}
}

// keepCopy is keepProgram for another name of a program in dir.
func keepCopy(program, name, dir string) error {
	content, err := os.ReadFile(filepath.Join(dir, program))
	if err != nil {
		return err
	}
	return keepProgram(bytes.NewReader(content), name, dir)
}

// keepProgram stores one of inBundle. Of two with one name it keeps the larger, because the other
// one only starts it.
func keepProgram(content io.Reader, name, dir string) error {
	if !slices.Contains(inBundle, path.Base(name)) {
		return nil
	}
	program, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, path.Base(name))
	if earlier, err := os.Stat(file); err == nil && earlier.Size() >= int64(len(program)) {
		return nil
	}
	return os.WriteFile(file, program, 0o755)
}
