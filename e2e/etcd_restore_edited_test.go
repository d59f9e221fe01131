//go:build linux && e2e

package e2e

import (
	"testing"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/nodes"
)

// editedCluster lets kubeadm make a control plane with manual changes and without
// kubeadm-config, and saves it with hactl and with etcdctl.
const editedCluster = `
kubeadm init phase certs all $FLAGS --apiserver-cert-extra-sans public.example.com
kubeadm init phase etcd local
kubeadm init phase control-plane all $FLAGS --pod-network-cidr ` + podCIDR + `
sed -i '/^    - etcd$/a\    - --quota-backend-bytes=8589934592' $M/etcd.yaml
sed -i 's/plugins=NodeRestriction/&,DenyServiceExternalIPs/' $M/kube-apiserver.yaml
sed -i 's/bind-address=127.0.0.1/bind-address=0.0.0.0/' $M/kube-scheduler.yaml
echo settings >/etc/vip.conf
cat >$M/vip.yaml <<END
apiVersion: v1
kind: Pod
metadata: {name: vip, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: vip, image: "hactl.lab/echo:1", volumeMounts: [{name: conf, mountPath: /vip.conf}]}]
  volumes: [{name: conf, hostPath: {path: /etc/vip.conf, type: File}}]
END
kubeadm init $FLAGS --pod-network-cidr ` + podCIDR + ` --skip-phases preflight,etcd,control-plane
timeout 120 sh -c 'until kubectl -n kube-system get pod vip-cp-1 etcd-cp-1 kube-apiserver-cp-1 kube-scheduler-cp-1 \
	kube-controller-manager-cp-1 && kubectl -n kube-system get configmap kube-root-ca.crt; do sleep 1; done'
kubectl taint node cp-1 node-role.kubernetes.io/control-plane- team=a:PreferNoSchedule
kubectl label node cp-1 rack=7 node.kubernetes.io/exclude-from-external-load-balancers-
kubectl -n kube-system delete configmap kubeadm-config
kubectl create configmap precious
hactl etcd snapshot save /root/archive --plain
etcdctl --cacert $PKI/etcd/ca.crt --cert $PKI/etcd/peer.crt --key $PKI/etcd/peer.key snapshot save /root/database
cp -a $PKI /root/pki
hactl etcd snapshot verify /root/archive
hactl etcd snapshot verify /root/database`

// editsAreBack checks the changes of editedCluster on the node $NODE.
const editsAreBack = `
kubectl get configmap precious
for flag in '[q]uota-backend-bytes=8589934592' '[D]enyServiceExternalIPs' '[b]ind-address=0.0.0.0'; do pgrep -f "$flag"; done
openssl x509 -in $PKI/apiserver.crt -noout -text | grep public.example.com
timeout 60 sh -c 'until curl -fs 127.0.0.1:8080; do sleep 1; done'
kubectl get nodes -l 'rack=7,!node.kubernetes.io/exclude-from-external-load-balancers' -o name | grep -x node/$NODE
kubectl get node $NODE -o 'jsonpath={.spec.taints}' | grep team | grep -v control-plane
hactl config print cluster | grep ` + podCIDR

// TestRestoreEdited: a restore brings back what was saved, from either kind of file.
func TestRestoreEdited(t *testing.T) {
	t.Parallel()
	cp := start(t, nodes.Options{Name: "restore-edited", ControlPlanes: 1}).Node("cp-1")
	sh := func(t *testing.T, script string) {
		t.Helper()
		o := run(t, cp, "env", admin, "M=/etc/kubernetes/manifests", "PKI=/etc/kubernetes/pki",
			"FLAGS=--kubernetes-version="+release.Default().Version, "sh", "-exc", "exec 2>&1\n"+script)
		if t.Log(o.stdout); o.code != 0 {
			t.Fatalf("exit code %d", o.code)
		}
	}
	sh(t, editedCluster)
	t.Run("Archive", func(t *testing.T) {
		sh(t, `hactl reset --force; rm -f /etc/vip.conf $M/vip.yaml
			NODE=other; hactl recover --snapshot /root/archive --yes --node-name $NODE`+editsAreBack)
	})
	t.Run("Etcdctl", func(t *testing.T) {
		sh(t, `hactl reset --force; rm -f $M/vip.yaml
			head -c 100000 /root/database >/root/cut
			hactl recover --snapshot /root/cut --yes 2>&1 | grep 'is not a complete file'
			hactl recover --snapshot /root/database --yes 2>&1 | grep 'has no certificates or keys'
			mkdir -p $PKI; cp /root/pki/front-proxy-ca.crt $PKI/ca.crt
			hactl recover --snapshot /root/database --yes 2>&1 | grep 'is not the CA of the cluster'
			cp -a /root/pki/. $PKI
			NODE=cp-1; hactl recover --snapshot /root/database --yes`+editsAreBack)
	})
}
