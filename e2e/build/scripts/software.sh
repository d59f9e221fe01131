# Adds helm, other releases and a chart repository to the mirror $FILES.
set -eu
top=$PWD
at() { mkdir -p "$top/$1" && cd "$top/$1"; }
github() { at "github.com/$1/releases/download/$2"; }
pack() { tar -I 'gzip -1' -cf "$@"; }
cp -al "$FILES/." .

helm() {
	at get.helm.sh
	file=helm-$1-linux-$ARCH.tar.gz
	pack "$file" -C "$2" --transform "s|^|linux-$ARCH/|" helm
	sha256sum "$file" >"$file.sha256sum"
}
helm "$HELM_VERSION" "$HELM"
helm "$EARLIER_HELM_VERSION" "$PACKAGED"

containerd() {
	github containerd/containerd "$1"
	file=containerd-static-${1#v}-linux-$ARCH.tar.gz
	pack "$file" -C "$2" --transform 's|^|bin/|' containerd containerd-shim-runc-v2 ctr
	sha256sum "$file" >"$file.sha256sum"
}
runc() {
	github opencontainers/runc "$1"
	cp "$2/runc" "runc.$ARCH"
	sha256sum "runc.$ARCH" >runc.sha256sum
}
broken() {
	printf '#!/bin/sh\n[ "$1" != --version ] || exec echo %s version %s\necho this build is broken >&2; exit 1\n' "$1" "$2" >"$top/broken/$1"
	chmod +x "$top/broken/$1"
}
containerd "$CONTAINERD_VERSION" "$CONTAINERD"
runc "$RUNC_VERSION" "$PACKAGED"
at broken
for name in containerd containerd-shim-runc-v2 ctr; do broken $name "$BROKEN_CONTAINERD"; done
broken runc "$BROKEN_RUNC"
containerd "$BROKEN_CONTAINERD" "$top/broken"
runc "$BROKEN_RUNC" "$top/broken"

github containernetworking/plugins "$CNI_VERSION"
file=cni-plugins-linux-$ARCH-$CNI_VERSION.tgz
pack "$file" -C "$CNI" ./bridge ./host-local ./loopback ./portmap
sha256sum "$file" >"$file.sha256"

at charts
"$HELM/helm" package "$FLANNEL/chart/kube-flannel" "$METRICS/charts/metrics-server"
"$HELM/helm" repo index .
rm -r "$top/broken"
