# Turns the amd64 system in the directory root into one for arm64, without running a program of
# arm64: the files of each package are replaced, and what its installation has configured stays.
set -eu

# download_arm64 unpacks arm64's builds of the installed packages, and of those that it is given.
download_arm64() {
	cp /etc/resolv.conf root/etc/resolv.conf
	chroot root sh -euc '
		dpkg --add-architecture arm64
		apt-get -q update
		cd "$(mktemp -d)"
		installed=$(dpkg-query -W -f "\${Package} \${Architecture} \${db:Status-Status}\n" | sed -n "s/ amd64 installed//p")
		apt-get -q download $(printf "%s:arm64 " $installed "$@")
		for deb in *.deb; do dpkg-deb -x "$deb" /arm64; done
		rm *.deb' sh "$@"
}

# After become_arm64, nothing in root runs on this machine.
become_arm64() {
	rm -r root/usr/lib/x86_64-linux-gnu root/etc/ld.so.cache root/var/lib/dpkg/arch
	tar -C root/arm64 --exclude ./etc --exclude ./var -c . | tar -C root --keep-directory-symlink -x
	rm -r root/arm64
	sed -i 's/^Architecture: amd64/Architecture: arm64/' root/var/lib/dpkg/status
	for file in root/var/lib/dpkg/info/*:amd64.*; do
		mv "$file" "${file%:*}:arm64.${file##*:amd64.}"
	done
}
