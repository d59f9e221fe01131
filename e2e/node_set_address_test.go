//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// move gives a running node the address that the lab reserves for another one, and returns it.
func move(t *testing.T, n *nodes.Node, to string) string {
	t.Helper()
	address, err := nodes.AddressOf(to)
	if err != nil {
		t.Fatal(err)
	}
	must(t, n, "sh", "-ec", `set -- "$0" "$1" $(ip -4 route show default)
ip address del $1/24 dev $7; ip address add $2/24 dev $7; ip route replace default via $5`, n.Address().String(), address.String())
	return address.String()
}

// TestAddressAlone moves the only control plane of an edited cluster of kubeadm, whose address is
// the endpoint.
func TestAddressAlone(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "addressalone", ControlPlanes: 1, Workers: 1})
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	p, old := openPage(t, lab, "configuration.md"), cp.Address().String()
	must(t, cp, "sed", "-i", "s/$/ --node-ip="+old+"/", "/etc/default/kubelet")
	must(t, worker, "sed", "-i", "s|$| --root-dir=/var/lib/moved|", "/etc/default/kubelet")
	runKubeadm(t, lab, cp, "init", "--control-plane-endpoint", old, "--pod-network-cidr", podCIDR,
		"--kubernetes-version", lab.Versions().Kubernetes)
	join := must(t, cp, "kubeadm", "token", "create", "--print-join-command")
	mustHactl(t, worker, strings.Fields(join)[1:]...)
	network(t, lab)
	kubectl(t, cp, "create", "configmap", "before")
	now := move(t, cp, "cp-7")
	must(t, cp, "sed", "-i", "s/cpu: 250m/cpu: 251m/", "/etc/kubernetes/manifests/kube-apiserver.yaml")

	for _, args := range [][]string{{"status"}, {"recover", "--yes"}} {
		if o := hactl(t, cp, args...); o.code == 0 || !strings.Contains(o.stdout+o.stderr, "hactl node set-address "+now) {
			t.Errorf("%s does not name the command: %+v", args[0], o)
		}
	}
	if o := hactl(t, worker, "node", "set-address", now, "--from", old); o.code != 3 {
		t.Errorf("the worker does not wait for its control plane: %+v", o)
	}
	p.section(t, "Move one control plane")
	p.section(t, "Update the other nodes")
	kubectl(t, cp, "get", "configmap", "before")
	must(t, cp, "grep", "251m", "/etc/kubernetes/manifests/kube-apiserver.yaml")
	if state := kubectl(t, cp, "get", "configmaps,nodes", "-A", "-o", "yaml") + etcdctl(t, cp, "member", "list"); strings.Contains(state, old) {
		t.Errorf("the cluster still names %s:\n%s", old, state)
	}
	for _, n := range lab.Nodes() {
		eventually(t, time.Minute, "kube-proxy to follow on "+n.Name(), func() (bool, string) {
			o := run(t, n, "curl", "-ksSf", "-m", "2", "https://10.96.0.1/readyz")
			return o.code == 0, o.stderr
		})
	}
	if o := hactl(t, cp, "diff"); strings.Contains(o.stdout, old) || !strings.Contains(o.stdout, "251m") {
		t.Errorf("diff should show the manual change, and no old address: %+v", o)
	}
	t.Run("Renew", func(t *testing.T) { renewsMounted(t, cp, worker) })
	t.Run("ResetAndJoin", func(t *testing.T) {
		mustHactl(t, worker, "reset", "--force")
		if left := must(t, worker, "ls", "-A", "/var/lib/moved"); left != "" {
			t.Errorf("reset left this in the kubelet's --root-dir:\n%s", left)
		}
		kubectl(t, cp, "delete", "node", worker.Name())
		mustHactl(t, worker, strings.Fields(strings.ReplaceAll(join, old, now))[1:]...)
	})
	waitHealthy(t, cp)
}

// renewsMounted renews a file that a static pod mounts, and a worker's self-signed certificate.
func renewsMounted(t *testing.T, cp, worker *nodes.Node) {
	must(t, cp, "sh", "-ec", `cat > /etc/kubernetes/manifests/vip.yaml <<END
apiVersion: v1
kind: Pod
metadata: {name: vip}
spec: {hostNetwork: true,
  volumes: [{name: conf, hostPath: {path: /etc/kubernetes/admin.conf}}],
  containers: [{name: vip, image: "$(ctr -n k8s.io images ls -q | grep -m1 /echo:)", imagePullPolicy: Never,
    volumeMounts: [{name: conf, mountPath: /admin.conf}]}]}
END`)
	served := func() string {
		return run(t, worker, "sh", "-c", "openssl s_client -connect 127.0.0.1:10250 </dev/null | openssl x509").stdout
	}
	before := served()
	mustHactl(t, worker, "certs", "renew", "kubelet-serving")
	eventually(t, 30*time.Second, "the pod, and the kubelet's new certificate", func() (bool, string) {
		now := served()
		return now != "" && now != before && run(t, cp, "pgrep", "-x", "echo").code == 0, now
	})
	t.Logf("%+v", mustHactl(t, cp, "certs", "renew", "admin.conf"))
	must(t, cp, "sh", "-c", "cmp /proc/$(pgrep -x echo)/root/admin.conf /etc/kubernetes/admin.conf")
}

// TestAddressOfThree moves the first of three control planes that share a virtual address. Its
// manifest names no other member, and the first run is killed.
func TestAddressOfThree(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "addressthree", ControlPlanes: 3})
	cp, other := lab.Node("cp-1"), lab.Node("cp-2")
	var r initResult
	result(t, ok(t, cp, "init", "--virtual-ip", nodes.SpareAddress.String(), "--control-plane-endpoint", virtualEndpoint(),
		"--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json"), &r)
	mustJoin(t, other, r)
	mustJoin(t, lab.Node("cp-3"), r)
	network(t, lab)
	old, members := cp.Address().String(), etcdctl(t, other, "member", "list")
	now := move(t, cp, "cp-7")

	must(t, cp, "sh", "-c", `hactl node set-address $0 &
while kill -0 $! && systemctl is-active -q kubelet; do sleep 0.05; done; kill -9 $!; wait`, now)
	if o := hactl(t, cp, "status"); !strings.Contains(o.stdout, "hactl node set-address "+now) {
		t.Errorf("status does not name the unfinished change: %+v", o)
	}
	o := mustHactl(t, cp, "node", "set-address", now)
	t.Logf("%s%s", o.stderr, o.stdout)
	if got, want := etcdctl(t, other, "member", "list"), strings.ReplaceAll(members, old, now); got != want {
		t.Errorf("the members are\n%s\nwant\n%s", got, want)
	}
	for _, n := range lab.Nodes() {
		eventually(t, time.Minute, "HAProxy to follow on "+n.Name(), func() (bool, string) {
			text := must(t, n, "cat", "/etc/haproxy/haproxy.cfg")
			return strings.Contains(text, now) && !strings.Contains(text, old), text
		})
		waitHealthy(t, n)
		if o := hactl(t, n, "diff"); o.code != 0 {
			t.Errorf("%s has drifted: %+v", n.Name(), o)
		}
	}
}
