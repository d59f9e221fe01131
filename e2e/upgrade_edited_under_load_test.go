//go:build linux && e2e && soak

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// manualChange has scripts for editingShell.
type manualChange struct {
	name, node string // no node means all
	// objects runs while the cluster does, files while the node's pods do not.
	objects, files string
	// holds fails unless the change is in effect.
	holds string
}

type manualChanges []manualChange

// of returns the changes of a node.
func (list manualChanges) of(n *nodes.Node) manualChanges {
	return slices.DeleteFunc(slices.Clone(list), func(c manualChange) bool { return c.node != "" && c.node != n.Name() })
}

// makeOn makes the changes, and waits until the nodes' API servers are ready again.
func (list manualChanges) makeOn(t *testing.T, planes []*nodes.Node) {
	t.Helper()
	scripts := map[*nodes.Node]string{}
	for _, n := range planes {
		for _, c := range list.of(n) {
			must(t, n, "sh", "-ec", editingShell+c.objects)
			scripts[n] += c.files + "\n"
		}
	}
	each(t, planes, func(n *nodes.Node) error {
		_, err := n.Run(t.Context(), "sh", "-ec", editingShell+"halt\n"+scripts[n]+"systemctl start kubelet")
		return err
	})
	for _, n := range planes {
		eventually(t, 2*time.Minute, "the edited "+n.Name(), func() (bool, string) {
			o := run(t, n, "sh", "-ec", editingShell+`sleep 1; ks -s https://`+n.Address().String()+`:6443 get --raw /readyz
ks get pods -l component=kube-apiserver -o wide | grep -w `+n.Address().String())
			return o.code == 0, o.stderr
		})
	}
}

// check checks that a node runs a version, and has its changes.
func (list manualChanges) check(t *testing.T, n *nodes.Node, version string) {
	t.Helper()
	serves := "ks -s https://" + n.Address().String() + ":6443 get --raw /version | grep -F " + version
	for _, c := range append(list.of(n), manualChange{name: version, holds: serves}) {
		if o := run(t, n, "sh", "-exc", editingShell+c.holds); o.code != 0 {
			t.Errorf("%s: %s does not hold:\n%s%s", n.Name(), c.name, o.stdout, o.stderr)
		}
	}
}

var tenChanges = manualChanges{{
	name:  "an admission plugin",
	files: `sed -i 's/plugins=NodeRestriction/&,DenyServiceExternalIPs/' kube-apiserver.yaml`,
	holds: `runs kube-apiserver DenyServiceExternalIPs`,
}, {
	name: "an audit log",
	files: `mkdir /etc/audit-k8s
echo '{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata", "nonResourceURLs": ["/version"]}]}' \
  >/etc/audit-k8s/policy.json
flag kube-apiserver --audit-policy-file=/audit/policy.json; flag kube-apiserver --audit-log-path=/audit/log
sed -i -e '/^    volumeMounts:/a\    - {name: audit, mountPath: /audit}' \
  -e '/^  volumes:/a\  - {name: audit, hostPath: {path: /etc/audit-k8s}}' kube-apiserver.yaml`,
	holds: `: >/etc/audit-k8s/log; curl -sk https://127.0.0.1:6443/version; test -s /etc/audit-k8s/log`,
}, {
	name: "a variable of one API server", node: "cp-3",
	files: `sed -i '/^    image:/i\    env: [{name: GOGC, value: "150"}]' kube-apiserver.yaml`,
	holds: `grep -qa GOGC=150 /proc/$(pidof -s kube-apiserver)/environ`,
}, {
	name: "etcd's data elsewhere", node: "cp-2",
	files: `mv /var/lib/etcd/member /var/lib/member; mkdir -m 700 /var/lib/etcd-moved; mv /var/lib/member /var/lib/etcd-moved
sed -i 's|path: /var/lib/etcd$|path: /var/lib/etcd-moved|' etcd.yaml`,
	holds: `grep etcd-moved /proc/$(pidof -s etcd)/mountinfo`,
}, {
	name:  "the scheduler's metrics on all addresses",
	files: `sed -i '/--bind-address/d' kube-scheduler.yaml`,
	holds: `ss -Hltn 'sport = :10259' | grep -v 127.0.0.1`,
}, {
	name: "a flag of one controller manager", node: "cp-1",
	files: `flag kube-controller-manager --terminated-pod-gc-threshold=100`,
	holds: `runs kube-controller-manager gc-threshold=100`,
}, {
	name: "a setting of one kubelet", node: "cp-3",
	files: `echo 'maxPods: 77' >>/var/lib/kubelet/config.yaml`,
	holds: `ks get --raw /api/v1/nodes/cp-3/proxy/configz | grep -q '"maxPods":77'`,
}, {
	name: "more memory for CoreDNS", node: "cp-1",
	objects: `ks set resources deployment coredns --limits memory=600Mi`,
	holds:   `ks get deployment coredns -o yaml | grep 600Mi`,
}, {
	name: "a variable of kube-proxy", node: "cp-1",
	objects: `ks set env daemonset kube-proxy GOMAXPROCS=1`,
	holds:   `ks get daemonset kube-proxy -o yaml | grep GOMAXPROCS`,
}, noAutoApproval}

var noAutoApproval = manualChange{
	name: "no automatic approval of nodes", node: "cp-1",
	objects: `ks delete clusterrolebinding kubeadm:node-autoapprove-bootstrap`,
	holds:   `ks get clusterrolebinding kubeadm:node-autoapprove-bootstrap 2>&1 | grep NotFound`,
}

// TestLivedInHA upgrades three edited control planes of kubeadm under load, and rolls them back.
func TestLivedInHA(t *testing.T) {
	o := nodes.Options{Name: "livedinha", From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab := startBalanced(t, o)
	cp, planes := lab.Node("cp-1"), lab.Nodes()[:3]
	key := must(t, cp, "kubeadm", "certs", "certificate-key")
	runKubeadm(t, lab, cp, "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", versions.from,
		"--control-plane-endpoint", lab.Endpoint(), "--upload-certs", "--certificate-key", key)
	join := must(t, cp, "kubeadm", "token", "create", "--print-join-command", "--certificate-key", key)
	for _, n := range planes[1:] {
		runKubeadm(t, lab, n, strings.Fields(join)[1:]...)
	}
	network(t, lab)
	tenChanges.makeOn(t, planes)

	writes := startWriterOf(t, cp, lab.Endpoint(), newObjects)
	clients, err := loadProfile().Start(t.Context(), []byte(must(t, cp, "cat", "/etc/kubernetes/admin.conf")), lab.Endpoint(), lab.Dial)
	if err != nil {
		t.Fatal(err)
	}
	upgradeEdited(t, planes, versions.to, "apply", versions.to)
	upgradeEdited(t, planes, versions.from, "rollback")
	t.Log(clients.Stop())
	if n, _, _ := writes.result(); n < 100 {
		t.Errorf("only %d writes were acknowledged", n)
	}
	for _, n := range planes {
		stored := kubectl(t, n, "-s", "https://"+n.Address().String()+":6443", "get", "configmaps", "-o", "name") + "\n"
		for name := range strings.FieldsSeq(must(t, cp, "cat", acknowledgedWrites)) {
			if !strings.Contains(stored, "/"+name+"\n") {
				t.Fatalf("%s has lost the acknowledged write %s", n.Name(), name)
			}
		}
	}
}

// upgradeEdited takes all control planes to a version, the first one with args.
func upgradeEdited(t *testing.T, planes []*nodes.Node, version string, args ...string) {
	t.Helper()
	for _, n := range planes {
		o := mustHactl(t, n, append([]string{"upgrade"}, args...)...)
		t.Logf("%s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
		args = []string{"node"}
	}
	for _, n := range planes {
		tenChanges.check(t, n, version)
	}
}
