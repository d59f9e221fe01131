# Begins a node that is like another distribution, from the bare Debian 13 node $BARE. The script of
# that system follows, and ends with finish.
set -eu
export DEBIAN_FRONTEND=noninteractive
cp -a "$BARE/root" "$BARE/layer" .
cp -al "$BARE/debian" debian
mkdir empty
mount -t proc proc root/proc
mount --bind /dev root/dev
cp /etc/resolv.conf root/etc/resolv.conf
# No service may start on this machine.
printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d
chmod 755 root/usr/sbin/policy-rc.d
echo force-unsafe-io >root/etc/dpkg/dpkg.cfg.d/lab
chroot root apt-get -q update

install_packages() { chroot root apt-get -q install -y --no-install-recommends "$@"; }

# The system's own programs configure the network, and only a user with sudo may log in.
sed -i '/^ip address add/d; /^ip link set host0/d; /^ip route add/d' layer/usr/lib/hactl-lab/setup
echo 'PermitRootLogin no' >root/etc/ssh/sshd_config.d/10-no-root.conf

finish() {
	umount root/proc root/dev
	rm -rf root/usr/sbin/policy-rc.d root/etc/dpkg/dpkg.cfg.d/lab root/tmp/* root/var/lib/apt/lists/* \
		root/var/cache/apt/*.bin root/var/cache/apt/archives/*.deb
}
