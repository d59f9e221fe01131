//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// cisPrelude has the shell functions of the rows. $0 is the node's name, $1 its address.
const cisPrelude = `export KUBECONFIG=/etc/kubernetes/admin.conf
node=$0 address=$1 api=https://$1:6443 log=/var/log/kubernetes/audit/audit.log ca=/etc/kubernetes/pki/ca.crt
k() { kubectl --server $api "$@"; }
flags() { tr '\0' '\n' </proc/$(pgrep -of "^$1 ")/cmdline; }
code() { curl -s -m 10 -o /dev/null -w '%{http_code} ' --cacert $ca "$@"; }
ciphers() {
	for c in AES128-SHA AES128-GCM-SHA256; do code --tls-max 1.2 --ciphers ECDHE-RSA-$c:ECDHE-ECDSA-$c $1; done
}
echo_pid() { pgrep -of '^/[a-z/]*echo'; }
`

// cisRow is a row of the table in docs/security.md: a script that observes the running node, and
// what it must print.
type cisRow struct{ checks, script, want string }

var controlPlaneRows = []cisRow{
	{"1.2.1", `code $api/version; code $api/readyz; code $api/api/v1/namespaces/kube-public/configmaps/cluster-info`, "401 200 200"},
	{"1.2.3", `k expose pod on-worker-1 --name outside --external-ip 192.0.2.1 --dry-run=server 2>&1 | grep -c 'external IPs is denied'`, "1"},
	{"1.2.5", `for n in $(k get nodes -o name); do k get --raw /api/v1/nodes/${n#node/}/proxy/healthz 2>&1; echo; done | sort -u
		flags kube-apiserver | grep -c kubelet-certificate-authority=$ca`, "ok 1"},
	{"1.2.9", `k get --raw /metrics | grep -om1 'name="EventRateLimit"'`, `name="EventRateLimit"`},
	{"1.2.15,1.3.2,1.4.1", `k get --raw /debug/pprof/ 2>&1 | grep -c NotFound
		for c in kube-controller-manager kube-scheduler; do flags $c | grep -c profiling=false; done`, "1 1 1"},
	{"1.2.16-19", `stat -c %a $log; flags kube-apiserver | grep audit-log-max | sort`,
		"600 --audit-log-maxage=30 --audit-log-maxbackup=10 --audit-log-maxsize=100"},
	{"3.2.1,3.2.2", `k create secret generic audited-$$ --from-literal=a=planted >/dev/null; sleep 1
		grep audited-$$ $log | grep -om1 '"level":"[A-Za-z]*"'; grep -c $(printf planted | base64) $log`, `"level":"Metadata" 0`},
	{"1.2.27,1.2.28", `k create secret generic stored-$$ --from-literal=a=planted >/dev/null
		` + strings.Join(etcdctlCommand("get", "/registry/secrets/default/stored-$$"), " ") + ` |
		grep -aoE 'k8s:enc:(secretbox|aescbc)|planted' | cut -c-7`, "k8s:enc"},
	{"1.2.29", `ciphers $api/livez`, "000 200"},
	{"1.2.30", `k create token default --duration 3607s --bound-object-kind Pod --bound-object-name on-worker-1 |
		cut -d. -f2 | tr _- /+ | base64 -d 2>/dev/null | grep -oE '"(exp|iat)":[0-9]+' | cut -d: -f2 |
		{ read exp; read iat; echo $((exp - iat)); }`, "3607"},
	{"1.3.1", `flags kube-controller-manager | grep pod-gc`, "--terminated-pod-gc-threshold=1000"},
}

var kubeletRows = []cisRow{
	{"4.1.1", `stat -Lc %a $(systemctl show --value -p FragmentPath -p DropInPaths kubelet) | sort -u`, "600"},
	{"4.1.9", `stat -c %a /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env`, "600 600"},
	{"4.2.9,4.2.11", `code https://$address:10250/healthz; ls /var/lib/kubelet/pki | grep -c server-current`, "401 1"},
	{"4.2.12", `ciphers https://$address:10250/healthz`, "000 401"},
}

var podRows = []cisRow{
	{"4.2.13", `pod=$(grep -om1 '[^/]*pod[0-9a-f_-]\{36\}[^/:]*' /proc/$(echo_pid)/cgroup)
		find /sys/fs/cgroup/ -path "*/$pod/pids.max" -exec cat {} +`, "4096"},
	// The lab's nodes have filters of their own.
	{"4.2.14", `filters() { awk '/^Seccomp_filters/ {print $2}' /proc/$1/status; }
		echo $(($(filters $(echo_pid)) - $(filters $(pgrep -ox containerd))))`, "1"},
}

func checkRows(t *testing.T, n *nodes.Node, rows []cisRow) {
	t.Helper()
	for _, row := range rows {
		o := run(t, n, "sh", "-c", cisPrelude+row.script, n.Name(), n.Address().String())
		if got := strings.Join(strings.Fields(o.stdout), " "); got != row.want {
			t.Errorf("%s: CIS %s: got %q, want %q\n%s", n.Name(), row.checks, got, row.want, o.stderr)
		}
	}
}

// startCISPod starts the pod that the rows examine. It needs no pod network.
func startCISPod(t *testing.T, cp *nodes.Node) {
	t.Helper()
	kubectl(t, cp, "run", "on-worker-1", "--image", build.EchoImage, "--port", "8080",
		"--overrides", `{"spec": {"nodeName": "worker-1", "hostNetwork": true}}`)
	kubectl(t, cp, "wait", "--for=jsonpath={.status.phase}=Running", "pod/on-worker-1", "--timeout=60s")
	kubectl(t, cp, "logs", "on-worker-1")
}
