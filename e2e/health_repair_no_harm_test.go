//go:build linux && e2e && soak

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// incident is trouble in which a repair could do harm. Its scripts run on one host.
type incident struct {
	name, on, cause string
	// says is part of the repair's output, and code its exit code.
	says string
	code int
	// afterwards must succeed, and ends what the repair has left.
	afterwards string
}

func (l *repairLab) endure(t *testing.T, incidents ...incident) {
	for _, c := range incidents {
		t.Run(c.name, func(t *testing.T) {
			must(t, l.Node(c.on), "sh", "-ec", editTools+c.cause)
			o := l.try(t, "repair --yes")
			t.Log(o.stdout)
			if o.code != c.code || !strings.Contains(o.stdout, c.says) || c.code != 0 && strings.Contains(o.stdout, "fixed: ") {
				t.Errorf("exit code %d, want %d and %q", o.code, c.code, c.says)
			}
			must(t, l.Node(c.on), "sh", "-exc", editTools+c.afterwards)
		})
	}
}

const (
	etcdCrashes = "; within '! pgrep -x etcd'; sleep 15"
	serverReady = "; within 'curl -fsk https://127.0.0.1:6443/readyz'"
	sameMember  = `test "$(ls /var/lib/etcd)" = member`
)

func TestRepairDoesNoHarm(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "no-harm", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nrenewCertificates: true\n")
	l := startRepairLab(t, f)
	l.endure(t, incident{
		name: "WrongFlagOfEtcd", on: "cp-2", cause: "flag etcd --log-outputs=/missing/etcd.log" + etcdCrashes,
		says: "took back a change", afterwards: sameMember + "; ! grep log-outputs $m/etcd.yaml",
	}, incident{
		name: "EmptyHAProxy", on: "cp-3", cause: ": >/etc/haproxy/haproxy.cfg; systemctl restart haproxy || true",
		says: "fixed: cp-3: /etc/haproxy/haproxy.cfg", afterwards: "curl -fsk https://" + withBalancerPort("127.0.0.1") + "/readyz",
	}, incident{
		name: "OneOfTwoEdits", on: "worker-1",
		cause: `echo 'maxPods: 200' >>/var/lib/kubelet/config.yaml; systemctl restart kubelet
			echo 'systemReserved: {memory: 1GB}' >>/var/lib/kubelet/config.yaml; systemctl restart kubelet; sleep 3
			for i in $(seq 40); do hactl node repair --dry-run | grep -q 'kubelet.service keeps failing'; sleep 0.1; done`,
		says: "systemReserved", afterwards: "tail -1 /var/lib/kubelet/config.yaml | grep 'maxPods: 200'",
	}, incident{
		name: "WithoutCRI", on: "worker-1",
		cause: `cp /etc/containerd/config.toml good; echo 'disabled_plugins = ["cri"]' >/etc/containerd/config.toml; systemctl restart containerd kubelet`,
		says:  "fixed: worker-1: containerd.service", afterwards: "cmp good /etc/containerd/config.toml",
	}, incident{
		name: "UnmountedDisk", on: "cp-2",
		cause: `stop_plane; mkdir -m 700 empty; mount --bind empty /var/lib/etcd
			echo 'LABEL=etcd /var/lib/etcd ext4 nofail 0 2' >>/etc/fstab; systemctl start kubelet; sleep 10`,
		says: "/var/lib/etcd is not mounted", code: 1,
		afterwards: "stop_plane; crictl -t 1m rmp -fa; umount /var/lib/etcd; sed -i /etcd/d /etc/fstab; systemctl start kubelet" + serverReady,
	}, incident{
		name: "Intent", on: "cp-1",
		cause: `systemctl disable --now hactl-certs.timer; hactl diff --adopt
			systemctl disable containerd; mkdir -p /etc/systemd/system/multi-user.target.d
			printf '[Unit]\nUpholds=containerd.service\n' >/etc/systemd/system/multi-user.target.d/10.conf; systemctl daemon-reload
			hactl diff; kubectl delete clusterrolebinding kubeadm:node-autoapprove-bootstrap
			kubectl wait -A --for condition=Ready pods --all --timeout 2m`,
		says: "Found no damage", afterwards: "hactl status --timeout 20s; ! kubectl get clusterrolebinding kubeadm:node-autoapprove-bootstrap",
	})
	t.Run("Quarantine", func(t *testing.T) {
		cp := l.Node("cp-1")
		must(t, cp, "sh", "-ec", damageTools+`kubectl taint nodes -l node-role.kubernetes.io/control-plane node-role.kubernetes.io/control-plane-
			kubectl cordon worker-1; kubectl label node worker-1 rack=4; kubectl taint node worker-1 quarantine=yes:NoExecute`)
		must(t, l.Node("worker-1"), "sh", "-ec", "hactl reset --force; rm -r /etc/kubernetes/node; test ! -e /var/lib/hactl/last-worked")
		l.cluster(t, "repair --yes", 0, "fixed: worker-1")
		marks := kubectl(t, cp, "get", "node", "worker-1", "-o", "jsonpath={.spec.unschedulable} {.metadata.labels.rack} {.spec.taints[*].key}")
		if !strings.HasPrefix(marks, "true 4 ") || !strings.Contains(marks, "quarantine") {
			t.Errorf("the Node has %q", marks)
		}
	})
	// This comes last, because the cluster does not survive it.
	t.Run("EmptyFounder", func(t *testing.T) {
		for _, name := range threePlanes {
			must(t, l.Node(name), "sh", "-ec", damageTools+"stop_plane")
		}
		for _, name := range threePlanes[:2] {
			must(t, l.Node(name), "sh", "-ec", "mv /var/lib/etcd/member /root/; crictl -t 1m rmp -fa; systemctl start kubelet")
		}
		must(t, l.Node("cp-1"), "sh", "-ec", editTools+"true"+serverReady)
		o := hactl(t, l.Node("cp-2"), "node", "repair", "--yes")
		if o.code != 1 || !strings.Contains(o.stdout, "serves a new, empty cluster") {
			t.Errorf("exit code %d:\n%s%s", o.code, o.stdout, o.stderr)
		}
	})
}

func TestRepairOtherRoles(t *testing.T) {
	t.Parallel()
	t.Run("EtcdAndBalancer", func(t *testing.T) {
		f := startFleet(t, nodes.Options{Name: "repair-roles", Bare: true, ControlPlanes: 1, EtcdHosts: 3, LoadBalancers: 2}, "external-etcd")
		f.file = regexp.MustCompile(`(?m)^- \{name: (cp-[23]|worker-\d),.*\n`).ReplaceAllString(f.file, "")
		f.edit(t, "kind: Hosts\n", "kind: Hosts\nrunPodsOnControlPlanes: true\n")
		startRepairLab(t, f).endure(t, incident{
			name: "EtcdUnit", on: "etcd-2",
			cause: `rm $pki/etcd/ca.key; unit=/etc/systemd/system/hactl-etcd.service; cp $unit good
				sed -i s/--listen-peer/--lisen-peer/ $unit; systemctl daemon-reload; systemctl restart hactl-etcd || true; sleep 1`,
			says: "fixed: etcd-2: hactl-etcd.service", afterwards: sameMember + "; cmp good /etc/systemd/system/hactl-etcd.service; ! ls $pki/etcd/ca.key",
		}, incident{
			name: "EtcdData", on: "etcd-3", cause: "systemctl stop hactl-etcd; : >/var/lib/etcd/member/snap/db",
			says:       "fixed: etcd-3: the data",
			afterwards: `bash -c 'exec 3<>/dev/tcp/127.0.0.1/2381; printf "GET /health HTTP/1.0\n\n" >&3; grep "health.:.true" <&3'`,
		}, incident{
			name: "Balancer", on: "lb-2", cause: "cp /etc/haproxy/haproxy.cfg good; sed -i /default_backend/d /etc/haproxy/haproxy.cfg; systemctl restart haproxy",
			says: "leads to no API server", afterwards: "cmp good /etc/haproxy/haproxy.cfg",
		})
	})
	t.Run("SQLite", func(t *testing.T) {
		f := startFleet(t, nodes.Options{Name: "repair-sqlite", Bare: true, ControlPlanes: 1}, "single")
		f.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		startRepairLab(t, f).endure(t, incident{
			name: "KineUnit", on: "cp-1",
			cause: "sed -i s/--listen/--lisen/ /etc/systemd/system/hactl-kine.service; systemctl daemon-reload; systemctl restart hactl-kine || true; sleep 1",
			says:  "took back a change", afterwards: "kubectl -n shop get secret database",
		})
	})
}
