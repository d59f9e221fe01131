//go:build linux

package build

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The releases that hactl installs and that no module in e2e/components pins. They are written
// down apart from hactl's table, so that a change on one side fails a test.
const (
	Runc = "v1.5.4"
	// helmVersion is built from source, since conda-forge has only earlierHelm.
	helmVersion = "v4.3.3"
)

// newestEtcd has the tag that hactl takes for each minor version of etcd.
var newestEtcd = map[string]string{"3.5": "3.5.37-0", "3.6": "3.6.18-0", "3.7": "3.7.5-0"}

// What the latest release of hactl installs. scripts/releases.sh names the rest.
const (
	earlierEtcd    = "3.7.3-0"
	earlierFlannel = "v0.28.11"
	earlierHelm    = "v4.2.0"
)

// NewestEtcd returns the tag that hactl takes where kubeadm takes this one.
func NewestEtcd(tag string) string { return newestEtcd[etcdMinor(tag)] }

func etcdMinor(tag string) string { return strings.TrimSuffix(tag, filepath.Ext(tag)) }

// etcdServer returns the directory with the server of an image's tag.
func (b *builder) etcdServer(ctx context.Context, tag string) (string, error) {
	version, _, _ := strings.Cut(tag, "-")
	c := b.component("etcd")
	c.name, c.arch, c.tags, c.programs = "etcd-"+version, b.arch, "grpcnotrace", map[string]string{c.pin: "etcd"}
	return b.cache.ensure(ctx, c.name, b.arch, func(ctx context.Context, dir string) error {
		return b.compileUpstream(ctx, c, "v"+version, dir)
	})
}

// containerdAs returns the directory with the current code of containerd, linked with another version's number.
func (b *builder) containerdAs(ctx context.Context, version string) (string, error) {
	c := b.component("containerd")
	flags := c.ldflags(version)
	c.name, c.ldflags = "containerd-as-"+version, func(string) string { return flags }
	return b.buildAlone(ctx, c)
}

// helm returns the directory with the program.
func (b *builder) helm(ctx context.Context) (string, error) {
	const module = "helm.sh/helm/v4"
	return b.otherRelease(ctx, component{
		name: "helm", pin: module, programs: map[string]string{module + "/cmd/helm": "helm"},
		ldflags: func(version string) string { return "-X " + module + "/internal/version.version=" + version },
	}, helmVersion)
}

// runc returns the directory with a static program, as its project publishes it, but without libpathrs.
// It needs a C compiler, and takes libseccomp from the Debian of the nodes.
func (b *builder) runc(ctx context.Context) (string, error) {
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	seccomp, err := b.debianFiles(ctx, root, "libseccomp-dev")
	if err != nil {
		return "", err
	}
	archives, err := filepath.Glob(filepath.Join(seccomp, "usr/lib/*/libseccomp.a"))
	if len(archives) != 1 {
		return "", errors.Join(fmt.Errorf("%s has no libseccomp.a: %w", seccomp, os.ErrNotExist), err)
	}
	const module = "github.com/opencontainers/runc"
	return b.otherRelease(ctx, component{
		name: "runc", pin: module, programs: map[string]string{module: "runc"},
		tags:    "seccomp,urfave_cli_no_docs,netgo,osusergo",
		ldflags: func(string) string { return "-linkmode external -extldflags -static" },
		env: []string{
			"CGO_ENABLED=1", "PKG_CONFIG=true",
			"CGO_CFLAGS=-O2 -I" + filepath.Join(seccomp, "usr/include"),
			"CGO_LDFLAGS=-L" + filepath.Dir(archives[0]) + " -lseccomp",
		},
	}, Runc)
}
