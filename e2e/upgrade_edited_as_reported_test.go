//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// reported are changes that users of kubeadm have described in public.
var reported = manualChanges{noAutoApproval, {
	// https://github.com/kubernetes/kubeadm/issues/3026
	name: "an API server on one address", node: "cp-1",
	files: `flag kube-apiserver --bind-address=$(sed -n 's/.*--advertise-address=//p' kube-apiserver.yaml)`,
	holds: `runs kube-apiserver --bind-address=`,
}, {
	// https://github.com/kubernetes/kubernetes/issues/43784
	name: "probes with a token", node: "cp-1",
	files: `echo 'only-for-probes,probe,probe' >../pki/tokens.csv
flag kube-apiserver --anonymous-auth=false; flag kube-apiserver --token-auth-file=/etc/kubernetes/pki/tokens.csv
sed -i '/^      httpGet:/a\        httpHeaders: [{name: Authorization, value: Bearer only-for-probes}]' kube-apiserver.yaml`,
	holds: `runs kube-apiserver anonymous-auth=false; test $(grep -c only-for-probes kube-apiserver.yaml) = 3`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/2437
	name: "another address of kube-dns", node: "cp-1",
	objects: `ks get service kube-dns -o yaml | sed 's/10.96.0.10/10.96.0.53/' | ks replace --force -f -`,
	files:   `sed -i 's/10.96.0.10/10.96.0.53/' /var/lib/kubelet/config.yaml`,
	holds:   `ks get service kube-dns | grep 10.96.0.53; grep 10.96.0.53 /var/lib/kubelet/config.yaml`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/1447
	name: "a name that only the certificate has", node: "cp-1",
	files: `rm ../pki/apiserver.crt ../pki/apiserver.key
kubeadm init phase certs apiserver --apiserver-cert-extra-sans api.example.com --kubernetes-version $(kubeadm version -o short)`,
	holds: `ks --tls-server-name api.example.com get --raw /readyz`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/3023
	name: "backups on another file system", node: "cp-1",
	files: `rm -rf ../tmp; mkdir /run/backups; ln -s /run/backups ../tmp`,
	holds: `test -L ../tmp; ls /run/backups/hactl-backup-*/kube-apiserver.yaml`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/2970
	name: "admin.conf as kubelet.conf", node: "cp-2",
	files: `cp ../admin.conf ../kubelet.conf; rm /var/lib/kubelet/pki/kubelet-client-*`,
	holds: `grep -q kubernetes-admin ../kubelet.conf`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/1170
	name: "a node that is not named after its host", node: "cp-2",
	holds: `test "$(ks get nodes -o name)" = node/renamed; runs etcd --name=renamed`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/2358
	name: "the DNS Service under another name", node: "cp-2",
	objects: `ks get service kube-dns -o yaml | sed 's/^  name: kube-dns/  name: coredns/' >/root/dns.yaml
ks delete service kube-dns; ks create -f /root/dns.yaml`,
	holds: `test "$(ks get services -o name)" = service/coredns`,
}, {
	// https://github.com/kubernetes/website/pull/43903
	name: "defaults spelled out in etcd's manifest", node: "cp-2",
	files: `sed -i '/^  hostNetwork:/i\  restartPolicy: Always\n  schedulerName: default-scheduler' etcd.yaml`,
	holds: `grep default-scheduler etcd.yaml`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/3310
	name: "access to the kubelets, which was missing", node: "cp-2",
	objects: `ks delete clusterrolebinding kubeadm:apiserver-kubelet-client`,
	holds:   `ks auth can-i get nodes --subresource proxy --as kube-apiserver-kubelet-client`,
}, {
	// https://github.com/kubernetes/kubeadm/issues/2597
	name: "another runtime than kubeadm has recorded", node: "cp-3",
	files: `sed -i 's|ARGS=|&--container-runtime-endpoint=unix:///run/containerd/containerd.sock |' /etc/default/kubelet
sed -i 's|unix://.*containerd.sock|unix:///run/removed.sock|' /var/lib/kubelet/*config.yaml`,
	holds: `runs kubelet containerd.sock`,
}}

// TestLivedInReports upgrades three clusters of one node each, which have the reported changes.
func TestLivedInReports(t *testing.T) {
	t.Parallel()
	o := nodes.Options{Name: "livedinreports", ControlPlanes: 3, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab := start(t, o)
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	each(t, lab.Nodes(), func(n *nodes.Node) error {
		t.Run(n.Name(), func(t *testing.T) {
			runKubeadm(t, lab, n, "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", versions.from,
				"--node-name", strings.Replace(n.Name(), "cp-2", "renamed", 1))
			reported.makeOn(t, []*nodes.Node{n})
			o := mustHactl(t, n, "upgrade", "apply", versions.to, "--allow-outage")
			t.Logf("%s%s", o.stderr, o.stdout)
			if strings.Contains(o.stderr, "start of this node's API server") {
				t.Error("a working API server was taken for broken")
			}
			if strings.Contains(o.stdout+o.stderr, "only-for-probes") {
				t.Error("the output has the token of the probes")
			}
			reported.check(t, n, versions.to)
		})
		return nil
	})
}
