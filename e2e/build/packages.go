//go:build linux

package build

import (
	"context"
	"path/filepath"
	"strings"
)

// packing packs what the packages have added. None of their services starts by itself.
const packing = onOverlay + `umount merged/proc merged
rm -rf upper/usr/sbin/policy-rc.d upper/etc/resolv.conf upper/etc/systemd upper/var/lib/apt upper/var/cache upper/tmp work merged
rm -rf upper/usr/share/doc upper/usr/share/man upper/usr/share/locale upper/usr/share/nodejs upper/usr/share/javascript
find upper -type c -delete
tar -C upper -cf packages.tar .
rm -rf upper`

// Packages returns the path of an archive with packages of Debian, to unpack in the root of a node.
func Packages(ctx context.Context, o Options, packages ...string) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	list := strings.Join(packages, " ")
	dir, err := b.cache.ensure(ctx, "packages-"+packages[0], digest(root, packing, list), func(ctx context.Context, dir string) error {
		done := b.log.during("install "+list, nil)
		defer done()
		return runOnOverlay(ctx, dir, root, packing, packages)
	})
	return filepath.Join(dir, "packages.tar"), err
}
