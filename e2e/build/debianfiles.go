//go:build linux

package build

import (
	"context"
	"path/filepath"
	"strings"
)

// unpackScript unpacks Debian's $PACKAGES, with the apt of the root file system $ROOT, which stays unchanged.
const unpackScript = `set -eu
mkdir scratch
mount -t tmpfs scratch scratch
mkdir scratch/upper scratch/work scratch/root
root=$PWD/scratch/root
mount -t overlay -o "lowerdir=$ROOT,upperdir=$PWD/scratch/upper,workdir=$PWD/scratch/work" overlay "$root"
cp /etc/resolv.conf "$root/etc/resolv.conf"
mount --bind /dev "$root/dev"
chroot "$root" sh -ec "apt-get -q update; cd /tmp; apt-get -q download $PACKAGES; for deb in *.deb; do dpkg-deb -x \$deb files; done"
cp -a "$root/tmp/files/usr" .
`

// debianFiles returns a directory with the files of packages, without those that they depend on.
func (b *builder) debianFiles(ctx context.Context, root string, packages ...string) (string, error) {
	return b.script(ctx, "debian-files", unpackScript, "ROOT="+filepath.Join(root, "root"), "PACKAGES="+strings.Join(packages, " "))
}

// Promtool returns the path of Debian's build of Prometheus' own tool for rules and metrics.
func Promtool(ctx context.Context, o Options) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	name := "promtool"
	if nodeSuite() == "bookworm" { // which has no package for it alone
		name = "prometheus"
	}
	dir, err := b.debianFiles(ctx, root, name)
	return filepath.Join(dir, "usr/bin/promtool"), err
}
