# Unpacks Ansible, cloud-init and what $ROOT lacks for them. No script of a package runs.
set -eu
cp -a "$ROOT" root
cp /etc/resolv.conf root/etc/resolv.conf
chroot root apt-get -q update
chroot root apt-get -q install -y --download-only --no-install-recommends ansible-core cloud-init
at=/opt/automation
mkdir -p root$at
for deb in root/var/cache/apt/archives/*.deb; do
	dpkg-deb -x "$deb" root$at
done
rm -rf root$at/etc/systemd root$at/lib/systemd root$at/usr/share/doc root$at/usr/share/i18n root$at/usr/share/ieee-data

triplet=$(uname -m)-linux-gnu
cat >root/usr/bin/python3 <<EOF
#!/bin/sh
export LC_ALL=C.UTF-8 LD_LIBRARY_PATH=$at/lib/$triplet:$at/usr/lib/$triplet
exec $at/usr/bin/python3 "\$@"
EOF
chmod 755 root/usr/bin/python3
chroot root python3 -c 'import ansible.release, cloudinit.version, jsonschema'
tar -C root -cf automation.tar .$at ./usr/bin/python3
rm -rf root
