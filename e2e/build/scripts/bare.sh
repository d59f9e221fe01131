# Makes a bare node of the root file system $ROOT and the layer $NODE:
#   root, layer  the same without Kubernetes software, packet filters and load balancers
#   debian       an apt repository with the packages that were removed, and those that tests add
#   busybox, docker-registry
set -eu
export DEBIAN_FRONTEND=noninteractive
offered="iptables nftables haproxy keepalived psmisc curl"
added="apparmor iputils-arping ufw firewalld containerd containernetworking-plugins"
cp -a "$ROOT" root
mkdir debian empty layer
mount -t proc proc root/proc
cp /etc/resolv.conf root/etc/resolv.conf
chroot root apt-get -q update
chroot root apt-get -q purge -y $offered runc conntrack ethtool socat 'nginx*' 'libnginx*'
chroot root apt-get -q install -y --download-only --no-install-recommends $offered $added
for deb in root/var/cache/apt/archives/*.deb; do
	name=$(chroot root dpkg-deb -f "${deb#root}" Package).deb
	chroot root dpkg-deb -f "${deb#root}"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -c-64)"
	mv "$deb" "debian/$name"
done >debian/Packages

chroot root sh -c 'cd /tmp && apt-get -q download busybox-static docker-registry && for deb in *.deb; do dpkg-deb -x $deb tools; done'
find root/tmp/tools -type f \( -path '*/bin/busybox' -o -path '*/bin/docker-registry' \) -exec mv {} . \;

# Only the node's own network settings are writable, so this cannot change the machine's.
chroot root systemctl unmask systemd-sysctl.service
chroot root systemctl enable ssh.service
umount root/proc
rm -rf root/tmp/* root/var/lib/apt/lists/* root/var/cache/apt/*.bin

# What makes a container look like a machine, and lets a kubelet share this machine's disk.
layer=$PWD/layer
cd "$NODE"
cp -a --parents etc/systemd etc/hactl-lab etc/default/kubelet usr/lib/hactl-lab usr/lib/systemd/system/lab-node.service var/log/journal "$layer"
cd "$layer"
sed -i '/^cgroupDriver/d' etc/hactl-lab/kubelet.conf.d/10-lab.conf
sed -i '/ip_forward/s/echo 1/echo 0/' usr/lib/hactl-lab/setup
sed -i 's/^Before=.*/& systemd-sysctl.service/' usr/lib/systemd/system/lab-node.service
mkdir etc/apt
echo 'deb [trusted=yes] http://10.77.0.1/debian ./' >etc/apt/sources.list
