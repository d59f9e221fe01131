//go:build linux && e2e && soak

package e2e

import (
	_ "embed"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

//go:embed testdata/kubespray.sh
var kubesprayLayout string

// TestKubespray builds kubespray's layout with kubeadm v1.33, and takes it to stacked etcd and v1.34.
func TestKubespray(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "kubespray", ControlPlanes: 3, Workers: 2, From: "v1.33", To: "v1.34"}, "single")
	installCrictl(t, f.Lab)
	planes, worker := []*nodes.Node{f.Node("cp-1"), f.Node("cp-2"), f.Node("cp-3")}, f.Node("worker-1")
	cp, from, to := planes[0], f.Versions().Kubernetes, f.Next()
	spray := func(n *nodes.Node, part string) {
		must(t, n, "env", "PLANES="+cp.Address().String()+" "+planes[1].Address().String()+" "+planes[2].Address().String(),
			"ADDRESS="+n.Address().String(), "VERSION="+from, "PODS="+podCIDR, "bash", "-ec", kubesprayLayout+"\n"+part)
	}
	spray(cp, "etcd_certificates")
	certificates := must(t, cp, "sh", "-c", "tar -C / -cz etc/ssl/etcd | base64")
	for _, n := range planes {
		must(t, n, "sh", "-ec", `echo "$0" | base64 -d | tar -C / -xz`, certificates)
		spray(n, "node; etcd_service; control_plane")
	}
	spray(worker, "node; nginx_proxy")
	joined := printed(t, runKubeadm(t, f.Lab, cp, "init", "--config", "/etc/kubernetes/kubeadm-config.yaml", "--skip-phases", "addon/coredns", "--upload-certs"))
	for _, n := range planes[1:] {
		runKubeadm(t, f.Lab, n, strings.Fields(joined.Join.ControlPlaneCommand)[1:]...)
	}
	runKubeadm(t, f.Lab, worker, strings.Fields(joined.Join.WorkerCommand)[1:]...)
	spray(worker, "use_proxy")
	spray(cp, "addons "+f.Versions().CoreDNS)
	network(t, f.Lab)
	ownDNS := func() string {
		return kubectl(t, cp, "-n", "kube-system", "get", "deploy/coredns", "cm/coredns", "-o", "jsonpath={..generation} {..image} {..Corefile}")
	}
	dns := ownDNS()

	prerequisite(t, "Import", func(t *testing.T) {
		o := mustHactl(t, f.laptop, "cluster", "import", "root@"+cp.Address().String())
		if t.Log(o.stdout, o.stderr); !strings.Contains(o.stderr, "etcd runs as a service") || strings.Contains(o.stderr, "changed manually") {
			t.Error("the service is not named, or a refresh would change the layout")
		}
		f.file = o.stdout
		f.edit(t, "kind: Hosts\n", localMirror)
		f.change(t, "apply --skip-check")
		f.cluster(t, "apply", 0, "Nothing to do.")
	})
	t.Run("Care", func(t *testing.T) {
		const member = "/etc/ssl/etcd/ssl/member-cp-1.pem"
		if out := hactl(t, cp, "status", "-v", "1").stdout; strings.Count(out, "etcd") < 3 || strings.Contains(out, "does not answer") {
			t.Errorf("status:\n%s", out)
		}
		mustHactl(t, cp, "etcd", "snapshot", "save", "/root/snapshot", "--plain")
		if out := mustHactl(t, cp, "etcd", "snapshot", "inspect", "/root/snapshot", "-o", "json").stdout; !strings.Contains(out, "ca-key.pem") || !strings.Contains(out, "/etc/etcd.env") {
			t.Errorf("the snapshot lacks files of etcd:\n%s", out)
		}
		if out := hactl(t, cp, "certs", "check-expiration", "-o", "json").stdout; !strings.Contains(out, member) {
			t.Errorf("the member's certificate is not listed:\n%s", out)
		}
		before := must(t, cp, "openssl", "x509", "-in", member, "-noout", "-serial")
		mustHactl(t, cp, "certs", "renew", "all", "--exact")
		must(t, cp, "sh", "-c", "openssl x509 -in "+member+" -noout -ext subjectAltName | grep -q DNS:cp-3")
		served := must(t, cp, "sh", "-c", "openssl s_client -connect 127.0.0.1:2379 </dev/null 2>/dev/null | openssl x509 -noout -serial")
		if now := must(t, cp, "openssl", "x509", "-in", member, "-noout", "-serial"); now == before || now != served {
			t.Errorf("before: %s; now: %s; served: %s", before, now, served)
		}
	})
	t.Run("RebootGuard", func(t *testing.T) {
		must(t, planes[2], "systemctl", "stop", "etcd")
		defer must(t, planes[2], "systemctl", "start", "etcd")
		f.cluster(t, "reboot --yes", 5, "quorum")
		if o := hactl(t, planes[1], "node", "reboot"); o.code != 5 || !strings.Contains(o.stderr, "quorum") {
			t.Fatalf("the node's own guard: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
	})
	t.Run("NewWorker", func(t *testing.T) {
		f.edit(t, "\nhosts:\n", "\nhosts:\n- {name: worker-2, address: 10.0.0.22}\n")
		f.change(t, "apply", "lb agent install")
	})
	prerequisite(t, "Move", func(t *testing.T) {
		// With the v2 API, this request becomes an entry of the log, which etcd 3.6 cannot replay.
		must(t, cp, "sh", "-ec", `cd /etc/ssl/etcd/ssl; curl -sSf --cacert ca.pem --cert admin-cp-1.pem --key admin-cp-1-key.pem https://127.0.0.1:2379/health`)
		f.edit(t, regexp.MustCompile(`(?m)^etcd:\n( .*\n)+`).FindString(f.file), "etcd: {local: {}}\n")
		f.change(t, "apply --skip-check", "election-timeout")
		f.settled(t, "cp-1", 3)
		healthyMembers(t, cp, "cp-1", "cp-2", "cp-3")
	})
	f.edit(t, from, to.Kubernetes)
	f.change(t, "apply --no-snapshot --skip-check --adopt-kubelets")
	etcd, _, _ := strings.Cut(to.Etcd, "-")
	kubelets := kubectl(t, cp, "get", "nodes", "-o", "jsonpath={..kubeletVersion}")
	images := kubectl(t, cp, "-n", "kube-system", "get", "pods", "-l", "tier=control-plane", "-o", "jsonpath={..spec..image}")
	if strings.Count(kubelets, to.Kubernetes) != 5 || strings.Count(images, to.Kubernetes) != 9 || strings.Count(images, "etcd:"+etcd) != 3 {
		t.Errorf("kubelets: %s; images: %s", kubelets, images)
	}
	f.cluster(t, "check", 0)
	f.cluster(t, "apply", 0, "Nothing to do.")
	if now := ownDNS(); now != dns {
		t.Errorf("the cluster's own DNS has changed:\n%s\n%s", dns, now)
	}
	must(t, worker, "grep", "-q", "https://localhost:6443", "/etc/kubernetes/kubelet.conf")
	prints(t, cp, `kubectl -n kube-system get cm kube-proxy -o jsonpath='{.data.kubeconfig\.conf}' | grep server:`, "server: https://127.0.0.1:6443")
}
