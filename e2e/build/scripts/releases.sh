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

# In each list of versions, one build stands for all. The last version is the real one.
for version in v1.9.1 v1.10.0; do
	github containernetworking/plugins $version
	file=cni-plugins-linux-$ARCH-$version.tgz
	pack "$file" -C "$CNI" ./bridge ./host-local ./loopback ./portmap
	sha256sum "$file" >"$file.sha256"
done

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

containerd() {
	github containerd/containerd "v$1"
	name=containerd-static-$1-linux-$ARCH.tar.gz
	pack "$name" -C "$2" --transform 's|^|bin/|' containerd containerd-shim-runc-v2 ctr
	sha256sum "$name" >"$name.sha256sum"
}
containerd 2.3.9 "$CONTAINERD"
# These have the same code, but print their own numbers.
containerd 2.4.3 "$CONTAINERD_243"
containerd 2.4.4 "$CONTAINERD_244"

github opencontainers/runc v1.5.4
place "$RUNC/runc" "runc.$ARCH"
{ printf -- '-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n'; sha256sum "runc.$ARCH"; } >runc.sha256sum

# Each server comes with the tools of 3.7.0.
etcd() {
	github etcd-io/etcd "$1"
	name=etcd-$1-linux-$ARCH
	pack "$name.tar.gz" --transform "s|^|$name/|" -C "$2" etcd -C "$ETCD" etcdctl etcdutl
	sha256sum "$name.tar.gz" >SHA256SUMS
}
etcd v3.7.0 "$ETCD"
etcd v3.7.3 "$ETCD_373"
etcd v3.7.5 "$ETCD_375"

for version in v0.17.8 v0.17.10; do
	github k3s-io/kine $version
	place "$KINE/kine" "kine-$ARCH"
	sha256sum "kine-$ARCH" >"sha256sum-$ARCH.txt"
done
