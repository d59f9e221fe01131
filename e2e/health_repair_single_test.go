//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestRepairAlone has the only control plane, so that no other one covers for it. It also asks what
// the other commands say about damage.
func TestRepairAlone(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "repair-alone", Bare: true, ControlPlanes: 1, Workers: 1}, "stacked")
	f.file = `{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration, kubernetesVersion: v1.37.1, controlPlaneEndpoint: "10.0.0.11:6443"}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`
	cp := f.Node("cp-1")
	must(t, cp, "sh", "-ec", "mkdir -p /var/lib/etcd; mount -t tmpfs -o size=400m,mode=700 small /var/lib/etcd")
	l := startRepairLab(t, f)
	l.keepWriting(t, cp)()
	for _, d := range []mishap{expiredKubelet, leakedLeases, deleted("deployment", "coredns"), noForwarding} {
		d = d.hitting(d.on[0])
		t.Run(d.name, func(t *testing.T) {
			defer l.keepWriting(t, cp)()
			l.cause(t, d)
			o := l.try(t, "apply --yes")
			if o.code != 1 || !strings.Contains(o.stdout, d.named) || strings.Contains(o.stdout, "Nothing to do") {
				t.Errorf("apply ends with %d:\n%s", o.code, o.stdout)
			}
			if d.name == noForwarding.name {
				l.cluster(t, "check", 1, "ip_forward")
			}
			l.cluster(t, "repair --yes", 0, "fixed: ")
		})
	}
	t.Run("reset worker", func(t *testing.T) {
		kubectl(t, cp, "label", "node", "worker-1", "team=shop")
		l.cause(t, resetNode.hitting("worker-1"))
		l.cluster(t, "repair --yes", 0, "join again", "fixed: ")
		if team := kubectl(t, cp, "get", "node", "worker-1", "-o", "jsonpath={.metadata.labels.team}"); team != "shop" {
			t.Errorf("someone else's label is %q", team)
		}
	})
	t.Run("lost directories", func(t *testing.T) {
		l.cause(t, lostKubeletDir.hitting("worker-1"))
		l.cluster(t, "repair --yes", 0, "fixed: ")
	})
	t.Run("no API", func(t *testing.T) {
		must(t, cp, "rm", "/etc/kubernetes/admin.conf")
		l.cluster(t, "apply --yes", 1, "admin.conf is missing", "hactl cluster repair")
		// Until it reads all manifests again, a running kubelet would restart the container.
		l.cause(t, mishap{
			on: []string{"cp-1"}, named: "cp-1: /etc/kubernetes/manifests/kube-apiserver.yaml is empty",
			script: "shorten /etc/kubernetes/manifests/kube-apiserver.yaml 0; systemctl restart kubelet; stop_pod kube-apiserver",
		})
		l.cluster(t, "apply --yes", 5, "kube-apiserver.yaml is empty", "hactl cluster repair")
		l.cluster(t, "repair --yes", 0, "fixed: ")
	})
	t.Run("full disk", func(t *testing.T) {
		l.cause(t, mishap{
			on: []string{"cp-1"}, named: "cp-1: the disk of /var/lib/etcd is full",
			script: "dd if=/dev/zero of=/var/lib/etcd/old-dump.tar bs=1M || true",
		})
		l.cluster(t, "repair --yes --skip-check", 1, "/var/lib/etcd/old-dump.tar takes", "then repair again")
		must(t, cp, "rm", "/var/lib/etcd/old-dump.tar")
		l.cluster(t, "repair --yes --skip-check", 0)
	})
	t.Run("only database", func(t *testing.T) {
		must(t, cp, "sh", "-ec", "echo a-long-passphrase >/root/passphrase; hactl etcd snapshot save /root/saved --passphrase-file /root/passphrase")
		saved, err := cp.ReadFile(t.Context(), "/root/saved")
		if err != nil {
			t.Fatal(err)
		}
		l.put(t, "saved", string(saved))
		l.put(t, "passphrase", "a-long-passphrase\n")
		l.cause(t, mishap{on: []string{"cp-1"}, script: spoilEtcd, named: "cp-1: the data of its etcd member in /var/lib/etcd is damaged"})
		l.cluster(t, "repair --yes", 1, "hactl cluster recover --snapshot FILE")
		l.cluster(t, "recover --yes", 5, "the data of every member that answers is damaged", "--snapshot FILE")
		l.change(t, "recover --snapshot saved --passphrase-file passphrase")
	})
	l.serves(t)
	l.keepsData(t)
}
