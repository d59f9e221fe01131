//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// initialized makes cp-1 the first control plane and uploads its certificates.
func initialized(t *testing.T, lab *nodes.Lab) initResult {
	t.Helper()
	o := hactl(t, lab.Node("cp-1"), "init", "--control-plane-endpoint", lab.Endpoint(), "--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json")
	if o.code != 0 {
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	var r initResult
	result(t, o.stdout, &r)
	t.Logf("init took %.1f s", o.took.Seconds())
	return r
}

// joinCommand returns the printed command for the node's role.
func joinCommand(r initResult, n *nodes.Node) []string {
	if n.Role() == nodes.Worker {
		return strings.Fields(r.Join.WorkerCommand)
	}
	return strings.Fields(r.Join.ControlPlaneCommand)
}

// joins runs the printed command on a node.
func joins(t *testing.T, n *nodes.Node, r initResult, more ...string) outcome {
	t.Helper()
	return run(t, n, append(joinCommand(r, n), more...)...)
}

// mustJoin is joins for a join that must succeed.
func mustJoin(t *testing.T, n *nodes.Node, r initResult, more ...string) outcome {
	t.Helper()
	o := joins(t, n, r, more...)
	if o.code != 0 {
		t.Errorf("join of %s: exit code %d after %.1f s\n%s%s", n.Name(), o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	return o
}

// network installs the pod network and waits until all nodes are Ready.
func network(t *testing.T, lab *nodes.Lab) {
	t.Helper()
	offerNetwork(t, lab)
	// The kubelet may register its node after the join has ended.
	for _, n := range lab.Nodes() {
		if n.Running() && run(t, n, "test", "-e", "/etc/kubernetes/kubelet.conf").code == 0 {
			kubectl(t, lab.Node("cp-1"), "wait", "--for=create", "node/"+n.Name(), "--timeout=60s")
		}
	}
	kubectl(t, lab.Node("cp-1"), "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=120s")
}

// status has the needed fields of `hactl status -o json`.
type status struct {
	Etcd struct {
		Members []struct {
			Name    string
			Role    string
			Learner bool
			Error   string
		}
	}
	NeedsAttention []struct{ What string }
}

func statusOf(t *testing.T, n *nodes.Node) (status, outcome) {
	t.Helper()
	o := hactl(t, n, "status", "-o", "json")
	var s status
	for line := range strings.Lines(o.stdout) {
		var l struct {
			Type   string
			Result json.RawMessage
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatalf("%v in %s", err, o.stdout)
		}
		if l.Type == "result" {
			if err := json.Unmarshal(l.Result, &s); err != nil {
				t.Fatal(err)
			}
		}
	}
	return s, o
}

// etcdctl runs etcdctl on the node's own etcd member, to check independently of hactl.
func etcdctl(t *testing.T, n *nodes.Node, args ...string) string {
	t.Helper()
	return must(t, n, etcdctlCommand(args...)...)
}

// etcdctlCommand returns the command line of etcdctl against the member of its node.
func etcdctlCommand(args ...string) []string {
	const pki = "/etc/kubernetes/pki/etcd/"
	return append([]string{
		"etcdctl", "--endpoints", "https://127.0.0.1:2379",
		"--cacert", pki + "ca.crt", "--cert", pki + "healthcheck-client.crt", "--key", pki + "healthcheck-client.key",
	}, args...)
}

// healthyMembers checks that etcd has exactly these voting members, all started.
func healthyMembers(t *testing.T, n *nodes.Node, names ...string) {
	t.Helper()
	got := memberNames(t, n)
	if want := strings.Join(names, " "); got != want {
		t.Errorf("etcd has the members %s, want %s", got, want)
	}
}

// memberNames returns the names of the members, with "*" after that of a learner and
// "?" for a member that never started.
func memberNames(t *testing.T, n *nodes.Node) string {
	t.Helper()
	var list struct {
		Members []struct {
			Name      string
			IsLearner bool
		}
	}
	text := etcdctl(t, n, "member", "list", "-w", "json")
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	var out []string
	for _, m := range list.Members {
		name := m.Name
		if name == "" {
			name = "?"
		}
		if m.IsLearner {
			name += "*"
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// healthyStatus checks that nothing needs attention.
func healthyStatus(t *testing.T, n *nodes.Node) {
	s, o := statusOf(t, n)
	if o.code != 0 || len(s.NeedsAttention) > 0 {
		t.Errorf("exit code %d, attention %+v\n%s", o.code, s.NeedsAttention, o.stdout)
	}
}

// isClean checks that nothing of a join is left on the node, except for etcd's data,
// which is moved aside.
func isClean(t *testing.T, n *nodes.Node) {
	t.Helper()
	if left := must(t, n, "sh", "-c", "find /etc/kubernetes/manifests /etc/kubernetes/*.conf /etc/kubernetes/pki /var/lib/kubelet /var/lib/etcd/member -type f 2>/dev/null; true"); left != "" {
		t.Errorf("left on %s:\n%s", n.Name(), left)
	}
	if left := must(t, n, "ctr", "-n", "k8s.io", "containers", "list", "-q"); left != "" {
		t.Errorf("containers are left on %s: %s", n.Name(), must(t, n, "ctr", "-n", "k8s.io", "containers", "list"))
	}
	if o := run(t, n, "systemctl", "is-active", "kubelet"); o.code == 0 {
		t.Errorf("the kubelet of %s is running", n.Name())
	}
	if mounts := must(t, n, "sh", "-c", "grep -c ' /var/lib/kubelet/' /proc/mounts || true"); mounts != "0" {
		t.Errorf("%s mounts are left below /var/lib/kubelet of %s", mounts, n.Name())
	}
}

// offerNetwork gives all machines the files of the pod network. A wiped one needs them before it joins a
// cluster that has a network, because the join ends with a check of its pods.
func offerNetwork(t *testing.T, lab *nodes.Lab) {
	t.Helper()
	fatalIf(t, lab.PodNetwork(t.Context(), podCIDR))
}

// initResult has the needed fields of the JSON result.
type initResult struct {
	Node, Endpoint, CertificateKey string
	Join                           struct{ Token, CACertHash, ControlPlaneCommand, WorkerCommand string }
	Certificates                   []struct {
		Path    string
		Expires time.Time
	}
}

// joinAtOnce starts all joins in the same second.
func joinAtOnce(t *testing.T, lab *nodes.Lab, r initResult, names ...string) {
	began := time.Now()
	var running sync.WaitGroup
	for _, name := range names {
		running.Go(func() {
			o := mustJoin(t, lab.Node(name), r)
			t.Logf("%s joined in %.1f s", name, o.took.Seconds())
		})
	}
	running.Wait()
	t.Logf("all joins took %.1f s", time.Since(began).Seconds())
}

// etcdHostJoin joins two more hosts at the same time, one with a static pod.
func etcdHostJoin(t *testing.T, lab *nodes.Lab) {
	first := lab.Node("worker-1")
	url := fmt.Sprintf("https://%s:2379", first.Address())
	var running sync.WaitGroup
	for name, runtime := range map[string]string{"worker-2": "static-pod", "worker-3": "systemd"} {
		n := lab.Node(name)
		if o := hactl(t, n, "etcd", "join", url); o.code != 1 || !strings.Contains(o.stderr, "--for-member "+name+"=") {
			t.Errorf("%s without certificates: exit code %d\n%s", name, o.code, o.stderr)
		}
		dir := "/root/" + name
		mustHactl(t, first, "etcd", "credentials", "export", "--for-member", fmt.Sprintf("%s=%s", name, n.Address()), "--directory", dir)
		copyDir(t, first, dir, n, "/etc/kubernetes/pki")
		running.Go(func() {
			o := hactl(t, n, "etcd", "join", url, "--runtime", runtime)
			if o.code != 0 {
				t.Errorf("%s: exit code %d\n%s%s", name, o.code, o.stdout, o.stderr)
			}
			t.Logf("%s joined as %s in %.1f s\n%s%s", name, runtime, o.took.Seconds(), o.stderr, o.stdout)
		})
	}
	running.Wait()
	if t.Failed() {
		return
	}
	healthyMembers(t, first, "worker-1", "worker-2", "worker-3")
	if o := run(t, lab.Node("worker-2"), "test", "-e", "/etc/kubernetes/pki/etcd/ca.key"); o.code == 0 {
		t.Error("the CA's key was copied from the first host")
	}
	t.Log(mustHactl(t, lab.Node("worker-2"), "etcd", "status").stdout)
	mustHactl(t, lab.Node("worker-2"), "etcd", "join", url) // nothing to do
}

func reset(t *testing.T, n *nodes.Node, more ...string) {
	t.Helper()
	mustHactl(t, n, append([]string{"reset", "--force"}, more...)...)
}

// withKine boots a lab whose nodes have kine.
func withKine(t *testing.T, o nodes.Options) *nodes.Lab {
	t.Helper()
	lab := start(t, o)
	installKine(t, lab)
	return lab
}

func installKine(t *testing.T, lab *nodes.Lab) {
	t.Helper()
	kine, err := build.Kine(t.Context(), build.Options{Progress: os.Stderr})
	if err == nil {
		err = lab.Install(t.Context(), kine, "/usr/local/bin/kine", 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
}
