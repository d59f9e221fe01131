# Makes the kernel, the disk and the SSH key of a virtual machine of the bare root $ROOT,
# with $PACKAGES installed, and with the directories $CARRIED of the cache below /var/cache/carried.
# It follows arm64.sh.
set -eu
cp -a "$ROOT" root
cp /etc/resolv.conf root/etc/resolv.conf
mount -t proc proc root/proc
chroot root sh -euc '
	cd /tmp
	[ "$ARCH" = amd64 ] || dpkg --add-architecture "$ARCH"
	apt-get -q update
	# This comes first, because systemd-resolved replaces resolv.conf.
	apt-get -q download "$(apt-cache depends "linux-image-cloud-$ARCH:$ARCH" | sed -n "s/^ *Depends: //p")"
	# No service may start on this machine.
	printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d
	chmod 755 /usr/sbin/policy-rc.d
	apt-get -q install -y --no-install-recommends $PACKAGES
	apt-get clean
	rm /usr/sbin/policy-rc.d
	dpkg-deb -x linux-image-*.deb kernel
	mv kernel/boot/* /boot
	cp -a "$(find kernel -type d -path "*/lib/modules")" /usr/lib
	depmod "$(ls /usr/lib/modules)"
	mkdir -p /root/.ssh
	ssh-keygen -q -t ed25519 -N "" -f /key
	mv /key.pub /root/.ssh/authorized_keys
	systemctl unmask systemd-modules-load.service
	systemctl mask serial-getty@ttyS0.service serial-getty@ttyAMA0.service'
[ "$ARCH" = amd64 ] || download_arm64
umount root/proc
mv root/boot/vmlinuz-* kernel
mv root/key key
rm -rf root/tmp/* root/var/lib/apt/lists/* root/var/cache/apt/*.bin

cp "$NODE/etc/apt/sources.list" root/etc/apt
echo vm >root/etc/hostname
echo 0123456789abcdef0123456789abcdef >root/etc/machine-id
printf '127.0.0.1 localhost vm\n' >root/etc/hosts
[ -L root/etc/resolv.conf ] || echo 'nameserver 10.77.0.1' >root/etc/resolv.conf
cat >root/etc/systemd/system/lab-network.service <<'END'
[Unit]
Wants=network.target
Before=network.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=modprobe -a virtio_pci virtio_net
ExecStart=sh -c 'ip address add $$(grep -oP "(?<=lab.address=)[0-9./]+" /proc/cmdline) dev eth0'
ExecStart=ip link set eth0 up
ExecStart=ip route add default via 10.77.0.1

[Install]
WantedBy=multi-user.target
END
chroot root systemctl enable lab-network.service

# mkfs would turn zeros into holes, which a swap file must not have.
(umask 077; head -c 32M /dev/urandom >root/swapfile)
chroot root mkswap /swapfile
echo '/swapfile none swap sw 0 0' >root/etc/fstab
carried=$PWD/root/var/cache/carried
mkdir "$carried"
[ -z "$CARRIED" ] || (cd .. && cp -al --parents $CARRIED "$carried")
[ "$ARCH" = amd64 ] || become_arm64
mkfs.ext4 -q -d root disk 20G
rm -rf root
