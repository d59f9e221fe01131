//go:build linux && e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestSharedSecret joins all nodes with one secret, and refuses wrong ones. The subtests run
// in order.
func TestSharedSecret(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "shared", ControlPlanes: 3, Workers: 2})
	s := &sharedSecret{lab: lab, cp: lab.Node("cp-1"), spare: lab.Node("worker-2"), page: openPage(t, lab, "node-by-node.md")}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Weak", s.weak},
		{"Init", func(t *testing.T) { s.page.section(t, "One secret for all nodes") }},
		{"Wrong", s.wrong},
		{"Join", s.join},
		{"Rotated", s.rotated},
		{"Expired", s.expired},
		{"Running", s.running},
		{"Kubeadm", s.kubeadm},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type sharedSecret struct {
	lab   *nodes.Lab
	cp    *nodes.Node
	spare *nodes.Node // a worker that joins last
	page  *page
}

// write writes a secret to a node, where all commands find it.
func (s *sharedSecret) write(t *testing.T, n *nodes.Node, secret string) {
	t.Helper()
	if err := n.WriteFile(t.Context(), "/root/given", []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (s *sharedSecret) joins(t *testing.T, n *nodes.Node, more ...string) outcome {
	t.Helper()
	return hactl(t, n, append([]string{"join", s.lab.Endpoint(), "--shared-secret-file", "/root/given"}, more...)...)
}

// refused checks that the spare node cannot join with a secret, learns why within seconds, and
// has no new file.
func (s *sharedSecret) refused(t *testing.T, secret, why string, code int, more ...string) {
	t.Helper()
	s.write(t, s.spare, secret)
	before := machineState(t, s.spare)
	o := s.joins(t, s.spare, more...)
	if o.code != code || !strings.Contains(o.stderr, why) || strings.Contains(o.stdout+o.stderr, secret) || o.took > budget.Time(15*time.Second) {
		t.Errorf("exit code %d after %.1f s, want %d and %q\n%s", o.code, o.took.Seconds(), code, why, o.stderr)
	}
	if after := machineState(t, s.spare); after != before {
		t.Errorf("the join changed the machine: before\n%s\nafter\n%s", before, after)
	}
}

func (s *sharedSecret) weak(t *testing.T) {
	s.write(t, s.cp, "SECRET")
	before := machineState(t, s.cp)
	o := hactl(t, s.cp, "init", "--control-plane-endpoint", s.lab.Endpoint(), "--shared-secret-file", "/root/given")
	if o.code != 2 || !strings.Contains(o.stderr, "hactl token generate --shared") {
		t.Errorf("exit code %d\n%s", o.code, o.stderr)
	}
	if machineState(t, s.cp) != before {
		t.Error("init changed the machine")
	}
}

// values returns what token show prints of a file of cp-1.
func (s *sharedSecret) values(t *testing.T, file string) (v struct {
	Token, CertificateKey, SharedSecret, WorkerSecret, WorkerCommand, ControlPlaneCommand string
	Accepted                                                                              bool
	Expires                                                                               time.Time
},
) {
	t.Helper()
	result(t, ok(t, s.cp, "token", "show", "--shared", "--shared-secret-file", file, "-o", "json"), &v)
	return v
}

func (s *sharedSecret) wrong(t *testing.T) {
	v := s.values(t, "/root/secret")
	if !v.Accepted || time.Until(v.Expires) < 23*time.Hour {
		t.Errorf("after init, the secret is accepted: %v, until %s", v.Accepted, v.Expires)
	}
	s.refused(t, ok(t, s.cp, "token", "generate", "--shared"), "the shared secret is wrong", 1)
	digest, _, _ := strings.Cut(strings.TrimPrefix(v.SharedSecret, "K10"), "::")
	if sum := must(t, s.cp, "sha256sum", "/etc/kubernetes/pki/ca.crt"); !strings.HasPrefix(sum, digest+" ") {
		t.Errorf("the hash of the CA is %s, and sha256sum prints %s", digest, sum)
	}
	s.refused(t, strings.Replace(v.SharedSecret, digest, strings.Repeat("0", 64), 1), "is not the one of the shared secret", 5)
	s.refused(t, strings.Replace(v.SharedSecret, digest, digest[1:], 1), "63 characters", 2)
	s.refused(t, v.WorkerSecret, "only workers can join", 2, "--control-plane")
	s.refused(t, v.Token, "is a bootstrap token", 2)
	// The spare node joins like all others, with the secret for workers.
	s.write(t, s.spare, v.WorkerSecret)
}

// join joins all nodes at the same time.
func (s *sharedSecret) join(t *testing.T) {
	began, done := time.Now(), make(chan outcome, 1)
	go func() { done <- s.joins(t, s.spare) }()
	s.page.atOnce(t, "Join with the secret")
	if o := <-done; o.code != 0 {
		t.Fatalf("exit code %d\n%s", o.code, o.stderr)
	}
	t.Logf("two control planes and two workers joined in %.1f s", time.Since(began).Seconds())
	network(t, s.lab)
	healthyMembers(t, s.cp, "cp-1", "cp-2", "cp-3")
	healthyStatus(t, s.cp)
	for _, n := range s.lab.Nodes() {
		if found := must(t, n, "sh", "-c", "grep -rlFf /root/secret /etc /var/lib/kubelet /var/lib/hactl /var/log 2>/dev/null || true"); found != "" {
			t.Errorf("%s has the secret in %s", n.Name(), found)
		}
	}
}

func (s *sharedSecret) rotated(t *testing.T) {
	old := must(t, s.cp, "cat", "/root/secret")
	mustHactl(t, s.spare, "reset", "--force")
	kubectl(t, s.cp, "delete", "node", s.spare.Name())
	s.page.section(t, "Replace the secret, or extend its lifetime")
	s.refused(t, old, "was replaced by another one", 1)
	s.write(t, s.spare, must(t, s.cp, "cat", "/root/worker-secret"))
	// This time, with a configuration file and the environment.
	const conf = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\ndiscovery:\n  bootstrapToken:\n    apiServerEndpoint: "
	if err := s.spare.WriteFile(t.Context(), "/root/join.yaml", []byte(conf+s.lab.Endpoint()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, s.spare, "env", "HACTL_SHARED_SECRET_FILE=/root/given", "hactl", "join", "--config", "/root/join.yaml")
	mustHactl(t, s.spare, "reset", "--force")
	// The join ends when the kubelet has a certificate, which may be before it registers the node.
	kubectl(t, s.cp, "delete", "node", s.spare.Name(), "--ignore-not-found")
}

func (s *sharedSecret) expired(t *testing.T) {
	mustHactl(t, s.cp, "token", "rotate", "--shared", "--shared-secret-file", "/root/new-secret", "--shared-secret-ttl", "2s")
	eventually(t, 10*time.Second, "the secret to expire", func() (bool, string) {
		return !s.values(t, "/root/new-secret").Accepted, ""
	})
	s.refused(t, must(t, s.cp, "cat", "/root/new-secret"), "the shared secret expired at", 1)
	mustHactl(t, s.cp, "token", "rotate", "--shared", "--shared-secret-file", "/root/new-secret")
}

// running lets the cluster's configuration say something else than its API server does. A second
// one would give the Services addresses that the first one refuses.
func (s *sharedSecret) running(t *testing.T) {
	change := func(from, to string) {
		t.Helper()
		must(t, s.cp, "sh", "-c", "export "+admin+"; kubectl get configmap kubeadm-config -n kube-system -o yaml | sed 's#serviceSubnet: "+from+"#serviceSubnet: "+to+"#' | kubectl replace -f -")
	}
	n := s.lab.Node("cp-3")
	mustHactl(t, n, "reset", "--force")
	kubectl(t, s.cp, "delete", "node", n.Name(), "--ignore-not-found")
	s.write(t, n, must(t, s.cp, "cat", "/root/new-secret"))
	change("10.96.0.0/12", "10.97.0.0/16")
	before := machineState(t, n)
	o := s.joins(t, n, "--control-plane")
	if o.code != 3 || !strings.Contains(o.stderr, "--service-cluster-ip-range: 10.97.0.0/16 here, 10.96.0.0/12 on cp-") || machineState(t, n) != before {
		t.Errorf("exit code %d\n%s", o.code, o.stderr)
	}
	change("10.97.0.0/16", "10.96.0.0/12")
}

// kubeadm joins a worker and a control plane with kubeadm and the derived values.
func (s *sharedSecret) kubeadm(t *testing.T) {
	v := s.values(t, "/root/new-secret")
	last := s.lab.Node("cp-3")                                          // which was reset
	must(t, last, "find", "/var/lib/etcd", "-mindepth", "1", "-delete") // kubeadm refuses the data that hactl moved aside
	runKubeadm(t, s.lab, s.spare, strings.Fields(v.WorkerCommand)[1:]...)
	runKubeadm(t, s.lab, last, strings.Fields(v.ControlPlaneCommand)[1:]...)
	network(t, s.lab)
	healthyMembers(t, s.cp, "cp-1", "cp-2", "cp-3")
}
