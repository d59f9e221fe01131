# Unpacks the programs that the conformance tests run in their pods into root, a copy of $ROOT,
# and writes the files that the tests expect in single images.
set -eu
cp -a "$ROOT" root
cp /etc/resolv.conf root/etc/resolv.conf
chroot root apt-get -q update
chroot root apt-get -q install -y --download-only --no-install-recommends bind9-dnsutils netcat-openbsd busybox-static nginx
for deb in root/var/cache/apt/archives/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -C root -x --keep-directory-symlink
done
chroot root busybox --list >applets

printf '%s\n' root:x:0:0:root:/root:/bin/sh nobody:x:65534:65534:nobody:/:/bin/false >passwd
printf '%s\n' root:x:0: nogroup:x:65534: >group
{ cat passwd; echo user-defined-in-image:x:1000:1000::/:/bin/sh; } >agnhost-passwd
{ cat group; printf '%s\n' user-defined-in-image:x:1000: group-defined-in-image:x:50000:user-defined-in-image; } >agnhost-group
echo 'NAME="Alpine Linux"' >kitten-os-release
cat >nginx.conf <<'END'
daemon off;
pid /tmp/nginx.pid;
error_log stderr;
events {}
http {
	access_log off;
	server { listen 80; root /usr/share/nginx/html; }
}
END
chmod 644 passwd group agnhost-* kitten-os-release nginx.conf
