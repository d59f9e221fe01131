# Like Ubuntu's cloud image: cloud-init, netplan with networkd, resolved, ufw, unattended-upgrades with
# needrestart, sudo-rs and uutils. debian/updates has a later build of OpenSSL's library.
export NEEDRESTART_SUSPEND=1 # it would look at the processes of this machine
install_packages cloud-init netplan.io ufw needrestart unattended-upgrades sudo sudo-rs rust-coreutils curl

chroot root sh -euc '
	cd /tmp
	apt-get -q download libssl3t64
	dpkg-deb -R libssl3t64_*.deb library
	sed -i "s/^Version: .*/&+lab1/" library/DEBIAN/control
	dpkg-deb -Znone -b library libssl3t64.deb
	dpkg-deb -f libssl3t64.deb >Packages
	printf "Filename: ./libssl3t64.deb\nSize: %s\nSHA256: %s\n" "$(stat -c %s libssl3t64.deb)" "$(sha256sum <libssl3t64.deb | cut -c-64)" >>Packages'
mkdir debian/updates
mv root/tmp/libssl3t64.deb root/tmp/Packages debian/updates

# This comes last, because it replaces resolv.conf.
install_packages systemd-resolved
chroot root systemctl unmask systemd-networkd.service systemd-networkd.socket
chroot root systemctl enable systemd-networkd.service systemd-resolved.service
chroot root ufw allow 22/tcp
sed -i 's/^ENABLED=no/ENABLED=yes/' root/etc/ufw/ufw.conf
echo '$nrconf{restart} = "a";' >root/etc/needrestart/conf.d/00-automatic.conf
echo 'Unattended-Upgrade::Origins-Pattern { "site=10.77.0.1"; };' >root/etc/apt/apt.conf.d/52-lab

# The seed on the node's disk is the only source, so cloud-init asks no server.
cat >root/etc/cloud/cloud.cfg.d/90-lab.cfg <<'END'
datasource_list: [NoCloud]
apt: {preserve_sources_list: true}
growpart: {mode: "off"}
resize_rootfs: false
ssh_genkeytypes: [ed25519]
END

ln -sf /usr/lib/cargo/bin/sudo root/usr/bin/sudo
for program in root/usr/lib/cargo/bin/coreutils/*; do
	name=${program##*/}
	case $name in
	cp | mv | rm) ;; # Ubuntu 26.04 keeps GNU's
	*) [ ! -e "root/usr/bin/$name" ] || ln -sf "${program#root}" "root/usr/bin/$name" ;;
	esac
done
chroot root sudo --version 2>&1 | grep sudo-rs
chroot root realpath /usr/bin/ln | grep coreutils
finish
