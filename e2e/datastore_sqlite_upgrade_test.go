//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestSQLiteSoak uses a cluster on SQLite in all ways, and upgrades it.
func TestSQLiteSoak(t *testing.T) {
	t.Parallel()
	o := nodes.Options{Name: "sqlitesoak", ControlPlanes: 1, Workers: 1, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab := withKine(t, o)
	cp := lab.Node("cp-1")
	text := fmt.Sprintf(`apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
networking: {podSubnet: %s}
apiServer: {extraArgs: [{name: etcd-compaction-interval, value: 20s}]}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
datastore: {type: sqlite}
`, versions.from, podCIDR)
	if err := cp.WriteFile(t.Context(), initFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var r initResult
	result(t, mustHactl(t, cp, "init", "--config", initFile, "-o", "json").stdout, &r)
	mustJoin(t, lab.Node("worker-1"), r)
	network(t, lab)
	t.Run("Everything", func(t *testing.T) { everything(t, lab, cp, 3*time.Minute) })
	t.Run("Upgrade", func(t *testing.T) {
		o := mustHactl(t, cp, "upgrade", "apply", versions.to, "--allow-outage")
		t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
		mustHactl(t, lab.Node("worker-1"), "upgrade", "node")
		if images := must(t, cp, "sh", "-c", "grep -h image: /etc/kubernetes/manifests/kube-*.yaml"); strings.Count(images, versions.to) != 3 {
			t.Errorf("want %s:\n%s", versions.to, images)
		}
		eventually(t, time.Minute, "a healthy status", func() (bool, string) {
			o := hactl(t, cp, "status")
			return o.code == 0 && strings.Contains(o.stdout, "sqlite"), o.stdout + o.stderr
		})
	})
}

// everything uses a new cluster whose data is not in etcd in all the ways in which components and
// people use the datastore. For at least so long, a watch follows a writer while the API server
// compacts the data every 20 s.
func everything(t *testing.T, lab *nodes.Lab, cp *nodes.Node, watched time.Duration) {
	began := time.Now()
	kubectl(t, cp, "taint", "nodes", "-l", "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/control-plane-")
	compactOften(t, cp)
	endpoint := cp.Address().String() + ":6443"
	w := startWriter(t, cp, endpoint)
	follow := startFollowing(t, cp, endpoint)
	t.Run("Workload", func(t *testing.T) {
		kubectl(t, cp, "-n", "kube-system", "rollout", "status", "--timeout=2m", "deployment/coredns", "daemonset/kube-proxy")
		workload(t, cp)
	})
	t.Run("Tokens", func(t *testing.T) {
		token := created(t, cp, "--description", "of a test").Token
		if list := ok(t, cp, "token", "list"); !strings.Contains(list, "of a test") {
			t.Errorf("the new token is not listed:\n%s", list)
		}
		ok(t, cp, "token", "delete", id(token))
	})
	t.Run("Certificates", func(t *testing.T) {
		ok(t, cp, "init", "phase", "upload-certs", "--upload-certs")
		tokenExpires(t, cp)
	})
	t.Run("KubeletCertificate", func(t *testing.T) { kubeletCertificate(t, cp) })
	t.Run("Leader", func(t *testing.T) { leaderMoves(t, lab, cp) })
	t.Run("Pages", func(t *testing.T) { manyObjects(t, cp) })
	if rest := watched - time.Since(began); rest > 0 {
		<-time.After(rest)
	}
	writes, _, _ := w.result()
	t.Run("Watch", func(t *testing.T) { follow(t, writes) })
}

// compactOften lets the API server of a node compact the data every 20 s, and not every 5 min.
func compactOften(t *testing.T, cp *nodes.Node) {
	t.Helper()
	must(t, cp, "sh", "-c", `f=/etc/kubernetes/manifests/kube-apiserver.yaml; grep -q compaction-interval $f || sed -i "s/^    - --etcd-servers=.*/&\n    - --etcd-compaction-interval=20s/" $f`)
	eventually(t, 3*time.Minute, "the API server to compact often", func() (bool, string) {
		o := run(t, cp, "sh", "-c", "pgrep -f '^kube-apiserver.*etcd-compaction-interval=20s' && curl -skf https://127.0.0.1:6443/readyz")
		return o.code == 0, o.stdout
	})
}

// startFollowing watches what a writer writes. The returned function checks that the watch did not
// end, missed nothing, and that there were compactions meanwhile.
func startFollowing(t *testing.T, cp *nodes.Node, endpoint string) func(t *testing.T, writes int) {
	t.Helper()
	const seen, compactions = "/run/seen", "journalctl -u hactl-kine -o cat | grep -c 'COMPACT compactRev='; true"
	before, began := must(t, cp, "sh", "-c", compactions), time.Now()
	must(t, cp, "systemd-run", "--collect", "--unit=follow", "--setenv="+admin, "--property=StandardOutput=truncate:"+seen,
		"kubectl", "--server=https://"+endpoint, "get", "configmap", "writes", "-w", "-o", `jsonpath={.data.n}{"\n"}`)
	return func(t *testing.T, writes int) {
		last := fmt.Sprint(writes - 1)
		eventually(t, 10*time.Second, "the watch to see the last write", func() (bool, string) {
			n := must(t, cp, "tail", "-n1", seen)
			// One more write may have arrived after the writer stopped waiting for its answer.
			return n == last || n == fmt.Sprint(writes), n + " of " + last + run(t, cp, "systemctl", "status", "follow").stdout
		})
		took := time.Since(began)
		must(t, cp, "systemctl", "stop", "follow")
		if gaps := must(t, cp, "awk", "NR > 1 && $1 != last && $1 != last+1 {print last, $1} {last = $1}", seen); gaps != "" {
			t.Errorf("the watch missed what is between\n%s", gaps)
		}
		var from, to int
		if _, err := fmt.Sscan(before+" "+must(t, cp, "sh", "-c", compactions), &from, &to); err != nil || to-from < 2 {
			t.Errorf("%d compactions while the watch went on, want at least 2 (%v)", to-from, err)
		}
		t.Logf("one watch saw all %d writes in %.0f s, while the data was compacted %d times", writes, took.Seconds(), to-from)
	}
}

// kubeletCertificate requests a new client certificate as a kubelet does. Controllers approve and
// issue it.
func kubeletCertificate(t *testing.T, n *nodes.Node) {
	const request = `set -e; export KUBECONFIG=/etc/kubernetes/kubelet.conf; cd $(mktemp -d)
openssl req -new -newkey rsa:2048 -nodes -keyout key -subj /O=system:nodes/CN=system:node:$0 -out csr 2>/dev/null
kubectl create --validate=false -f - <<EOF
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: of-$0}
spec:
  signerName: kubernetes.io/kube-apiserver-client-kubelet
  usages: [digital signature, key encipherment, client auth]
  request: $(base64 -w0 csr)
EOF
kubectl wait --for=jsonpath='{.status.certificate}' csr/of-$0 --timeout=30s`
	must(t, n, "sh", "-c", request, n.Name())
}

// leaderMoves ends the leading scheduler. Another one, or the next one, takes over.
func leaderMoves(t *testing.T, lab *nodes.Lab, cp *nodes.Node) {
	leader := func() string {
		return kubectl(t, cp, "get", "lease", "kube-scheduler", "-n", "kube-system", "-o", "jsonpath={.spec.holderIdentity}")
	}
	before, began := leader(), time.Now()
	node, _, _ := strings.Cut(before, "_")
	must(t, lab.Node(node), "pkill", "-x", "kube-scheduler")
	eventually(t, time.Minute, "another leader than "+before, func() (bool, string) {
		now := leader()
		return now != "" && now != before, now
	})
	t.Logf("there was another leader after %.1f s", time.Since(began).Seconds())
}

// manyObjects creates 2,000 objects, lists them in pages and deletes them.
func manyObjects(t *testing.T, cp *nodes.Node) {
	const create = `set -e; export ` + admin + `; cd $(mktemp -d); kubectl create namespace many
for part in 1 2 3 4 5 6 7 8; do
  for i in $(seq 250); do printf -- '---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: m-%s-%s, namespace: many}\n' $part $i; done >$part.yaml
done
ls *.yaml | xargs -P8 -I{} kubectl create --validate=false -f {} >/dev/null`
	began := time.Now()
	must(t, cp, "sh", "-c", create)
	took := time.Since(began)
	o := run(t, cp, "env", admin, "kubectl", "get", "configmaps", "-n", "many", "--chunk-size=100", "-v=6", "-o", "name")
	names := map[string]bool{}
	for name := range strings.Lines(o.stdout) {
		names[name] = true
	}
	pages := strings.Count(o.stderr, "limit=100")
	if len(names) != 2001 || strings.Count(o.stdout, "\n") != 2001 || pages < 21 { // each namespace has a ConfigMap with the CA
		t.Errorf("listed %d objects with %d names in %d pages, want 2001 in 21\n%s", strings.Count(o.stdout, "\n"), len(names), pages, o.stderr)
	}
	t.Logf("creating 2000 objects took %.1f s, listing them in pages %.1f s", took.Seconds(), o.took.Seconds())
	kubectl(t, cp, "delete", "namespace", "many", "--timeout=2m")
}
