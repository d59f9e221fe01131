//go:build linux

package build

import (
	"context"
	"path/filepath"
)

const sudoScript = `set -eu
cp -a "$ROOT" root
cp /etc/resolv.conf root/etc/resolv.conf
chroot root sh -ec 'cd /tmp; apt-get -q update; apt-get -q download sudo'
mv root/tmp/sudo_*.deb sudo.deb
rm -rf root`

// Sudo returns Debian's package of sudo, which the nodes lack.
func Sudo(ctx context.Context, o Options) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	debian, err := b.rootOf(ctx, b.suite)
	if err != nil {
		return "", err
	}
	dir, err := b.script(ctx, "sudo", sudoScript, "ROOT="+filepath.Join(debian, "root"))
	return filepath.Join(dir, "sudo.deb"), err
}
