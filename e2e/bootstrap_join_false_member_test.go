//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// hostilePod is a mirror pod that claims to be a member of etcd. A worker's kubelet can
// publish it without any permission. It runs a real etcd server of another cluster,
// without TLS. Its first flag is one that no other member has.
const hostilePod = `apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: http://%[1]s:2379
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:%[2]s
    command: [etcd, --max-learners=1, --name=worker, --unsafe-no-fsync, --data-dir=/tmp/etcd,
      "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://%[1]s:2379"]
`

// hostileWrites is the number of writes that make the hostile server's raft index
// higher than that of the cluster's members.
const hostileWrites = 20000

// hostile makes the worker pretend to be a member of etcd, with a higher raft index than
// the real members. It returns a check that fails if any later join, reset or status
// connected to the worker's etcd.
func hostile(t *testing.T, lab *nodes.Lab, worker string) (checkNotContacted func(*testing.T)) {
	t.Helper()
	w, cp := lab.Node(worker), lab.Node("cp-1")
	counted := []string{"INPUT", "-p", "tcp", "--dport", "2379", "--syn", "!", "-i", "lo"}
	must(t, w, append([]string{"iptables", "-I"}, counted...)...)
	manifest := fmt.Sprintf(hostilePod, w.Address(), lab.Versions().Etcd)
	if err := w.WriteFile(t.Context(), "/etc/kubernetes/manifests/etcd.yaml", []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the worker's mirror pod", func() (bool, string) {
		got := kubectl(t, cp, "-n", "kube-system", "get", "pod", "etcd-"+worker, "--ignore-not-found", "-o", "jsonpath={.metadata.labels.component} {.status.phase}")
		return got == "etcd Running", got
	})
	must(t, w, "curl", "-sf", "--retry", "5", "--retry-connrefused", "-o", "/dev/null", "-d", `{"key": "YQ==", "value": "YQ=="}`,
		fmt.Sprintf("http://127.0.0.1:2379/v3/kv/put?[1-%d]", hostileWrites))
	return func(t *testing.T) {
		t.Helper()
		// The line begins with the number of packets.
		rule := must(t, w, "sh", "-c", "iptables -nvxL INPUT | grep dpt:2379")
		if packets := strings.Fields(rule)[0]; packets != "0" {
			t.Errorf("the worker was contacted as a member of etcd: %s connections", packets)
		}
		if pod := kubectl(t, cp, "-n", "kube-system", "get", "pod", "etcd-"+worker, "-o", "name"); pod == "" {
			t.Error("the worker's mirror pod is gone, so the test has checked nothing")
		}
	}
}
