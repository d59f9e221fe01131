# Like RHEL: NetworkManager, firewalld, dnf, rpm, and a sudo whose PATH lacks /usr/local/bin. debian/rpm
# has Debian's programs as RPMs with RHEL's names. Their libraries are installed already.
programs="haproxy keepalived psmisc iputils-arping iptables nftables"
install_packages network-manager firewalld dnf dnf-plugins-core rpm createrepo-c sudo curl $programs
mkdir -p root/etc/rpm
echo '%_dbpath /var/lib/rpm' >root/etc/rpm/macros.lab # Debian's is in the user's home

cat >root/tmp/repack <<'END'
set -eu
cd /tmp
apt-get -q download "$@"
for package; do
	name=${package%-arping}
	tree=/tmp/tree-$name
	dpkg-deb -R "$package"_*.deb "$tree"
	touch "$tree/DEBIAN/conffiles"
	mv "$tree/DEBIAN/conffiles" conffiles
	rm -rf "$tree/DEBIAN" "$tree/usr/share" "$tree/etc/init.d"
	for link in iptables ip6tables; do
		for verb in "" -save -restore; do
			[ "$name" != iptables ] || ln -s xtables-nft-multi "$tree/usr/sbin/$link$verb"
		done
	done
	{
		printf 'Name: %s\nVersion: 1\nRelease: 1\nSummary: %s\nLicense: as in Debian\nAutoReqProv: no\n' "$name" "$name"
		printf '%%description\n%%install\ncp -a %s/. %%{buildroot}\n%%post\nsystemctl daemon-reload\n%%files\n' "$tree"
		(cd "$tree" && find . ! -type d | cut -c2-) | while read -r file; do
			! grep -qxF "$file" conffiles || printf '%%config(noreplace) '
			echo "$file"
		done
	} >"$name.spec"
	rpmbuild --quiet -bb --define '_rpmdir /tmp/rpm' --define '__os_install_post %{nil}' --define '_build_id_links none' \
		--define '_binary_payload w1.gzdio' "$name.spec"
done
END
chroot root sh /tmp/repack $programs
# The packages' scripts need a shell, which rpm does not know of.
chroot root sh -euc '
	cd /tmp
	printf "Name: bash\nVersion: 1\nRelease: 1\nSummary: bash\nLicense: none\nProvides: /bin/sh\n%%description\n%%files\n" >bash.spec
	rpmbuild --quiet -bb --define "_rpmdir /tmp/base" bash.spec
	rpm --initdb
	rpm --install base/*/*.rpm
	createrepo_c --quiet rpm'
mv root/tmp/rpm debian/rpm

# What the packages' scripts have made stays, such as the user haproxy. On RHEL, no service is enabled.
chroot root systemctl disable haproxy.service keepalived.service
chroot root dpkg --purge --force-depends $programs
chroot root sh -c 'id haproxy || useradd --system haproxy; install -d -o haproxy /var/lib/haproxy /var/lib/haproxy/dev; mkdir -p /etc/keepalived'

mkdir -p root/etc/yum.repos.d root/etc/dnf/vars
printf '[lab]\nname=lab\nbaseurl=http://10.77.0.1/debian/rpm\ngpgcheck=0\n' >root/etc/yum.repos.d/lab.repo
# Debian's package has plugins that RHEL keeps in other packages.
rm root/usr/lib/python3/dist-packages/dnf-plugins/local.py root/usr/lib/python3/dist-packages/dnf-plugins/system_upgrade.py
echo 10 >root/etc/dnf/vars/releasever
chroot root useradd --create-home --shell /bin/bash operator-1
sed -i '/secure_path/d' root/etc/sudoers
printf 'Defaults secure_path = /sbin:/bin:/usr/sbin:/usr/bin\noperator-1 ALL=(ALL) NOPASSWD: ALL\n' >root/etc/sudoers.d/lab
chroot root systemctl enable NetworkManager.service firewalld.service
rm root/etc/debian_version root/usr/bin/apt root/usr/bin/apt-get root/usr/bin/dpkg root/usr/bin/dpkg-query
finish
