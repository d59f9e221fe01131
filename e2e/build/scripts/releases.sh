# Lays out a mirror of release files. The variables name directories of binaries.
set -eu
top=$PWD
at() { mkdir -p "$top/$1" && cd "$top/$1"; }
github() { at "github.com/$1/releases/download/$2"; }
pack() { tar -I 'gzip -1' -cf "$@"; }
place() { ln "$1" "$2" || cp "$1" "$2"; }

at "dl.k8s.io/release/$VERSION/bin/linux/$ARCH"
for file in kubelet kubectl; do
	place "$KUBERNETES/$file" $file
	sha256sum $file | head -c 64 >$file.sha256
done

github containernetworking/plugins v1.9.1
file=cni-plugins-linux-$ARCH-v1.9.1.tgz
pack "$file" -C "$CNI" ./bridge ./host-local ./loopback ./portmap
sha256sum "$file" >"$file.sha256"

github kubernetes-sigs/cri-tools v1.37.0
file=crictl-v1.37.0-linux-$ARCH.tar.gz
pack "$file" -C "$CRICTL" crictl
sha256sum "$file" | cut -c-64 >"$file.sha256"

# A second architecture gets only the files above, beside those of the first.
[ -z "${BESIDE:-}" ] || exec cp -al "$BESIDE/." "$top"

cp -a "$BARE/debian" "$top/debian"
at dl.k8s.io/release
printf %s "$VERSION" >stable-1.txt
[ ! -d "$OTHERS" ] || cp -alf "$OTHERS/." "$top"

# One build stands for the default of this hactl and for that of the previous release.
file=$top/containerd.tar.gz
pack "$file" -C "$CONTAINERD" --transform 's|^|bin/|' containerd containerd-shim-runc-v2 ctr
for version in 2.4.2 2.4.3; do
	github containerd/containerd v$version
	name=containerd-static-$version-linux-$ARCH.tar.gz
	place "$file" "$name"
	sha256sum "$name" >"$name.sha256sum"
done
rm "$file"

# This is Debian's runc, which is older than its places say.
for version in v1.5.2 v1.5.4; do
	github opencontainers/runc $version
	cp "$ROOT/usr/sbin/runc" "runc.$ARCH"
	{ printf -- '-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n'; sha256sum "runc.$ARCH"; } >runc.sha256sum
done

github etcd-io/etcd v3.7.0
name=etcd-v3.7.0-linux-$ARCH
pack "$name.tar.gz" -C "$ETCD" --transform "s|^|$name/|" etcd etcdctl etcdutl
sha256sum "$name.tar.gz" >SHA256SUMS

github k3s-io/kine v0.17.8
place "$KINE/kine" "kine-$ARCH"
sha256sum "kine-$ARCH" >"sha256sum-$ARCH.txt"
