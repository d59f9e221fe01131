//go:build linux

package build

import (
	"context"
	"path/filepath"
	"strings"
	"syscall"
)

// databasePackages are database servers for nodes of which only some tests need one.
var databasePackages = []string{"postgresql", "mariadb-server"}

// onOverlay installs $PACKAGES in merged, an overlay on $ROOT. No service may start there.
const onOverlay = `set -e
mkdir upper work merged
mount -t overlay -o "lowerdir=$ROOT,upperdir=upper,workdir=work" overlay merged
mount -t proc proc merged/proc
cp /etc/resolv.conf merged/etc/resolv.conf
printf '#!/bin/sh\nexit 101\n' > merged/usr/sbin/policy-rc.d
chmod 755 merged/usr/sbin/policy-rc.d
chroot merged apt-get -q update
chroot merged apt-get -q install -y --no-install-recommends $PACKAGES
`

// installing packs what the packages have added.
const installing = onOverlay + `chroot merged systemctl disable postgresql mariadb
umount merged/proc merged
rm -rf upper/usr/sbin/policy-rc.d upper/etc/resolv.conf upper/var/lib/apt upper/var/cache upper/tmp work merged
rm -rf upper/usr/share/doc upper/usr/share/man upper/usr/share/locale upper/usr/lib/*/libLLVM* upper/usr/lib/postgresql/*/lib/llvmjit* upper/usr/lib/postgresql/*/lib/bitcode
find upper -type c -delete
tar -C upper -cf databases.tar .
rm -rf upper`

// Databases returns the path of an archive with PostgreSQL and MariaDB, from Debian, to unpack
// in the root of a node. No node has them otherwise.
func Databases(ctx context.Context, o Options) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	dir, err := b.cache.ensure(ctx, "databases", digest(root, installing, strings.Join(databasePackages, " ")), func(ctx context.Context, dir string) error {
		done := b.log.during("install database servers", nil)
		defer done()
		return runOnOverlay(ctx, dir, root, installing, databasePackages)
	})
	return filepath.Join(dir, "databases.tar"), err
}

func runOnOverlay(ctx context.Context, dir, root, script string, packages []string) error {
	argv := []string{"env", "-C", dir, "ROOT=" + filepath.Join(root, "root"), "PACKAGES=" + strings.Join(packages, " ")}
	argv = append(argv, proxySettings(ctx)...)
	return output(ctx, &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}, append(argv, "sh", "-c", script)...)
}
