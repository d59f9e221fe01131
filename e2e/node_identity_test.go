//go:build linux && e2e

package e2e

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// limitTaken is how long a join may take until it is refused the name of another machine.
const limitTaken = 5 * time.Second

// TestIdentity lets machines join under the names of others, by mistake and on purpose. The
// subtests run in order, first with nodeIdentity: check, which is the default, then with strict.
func TestIdentity(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "identity", ControlPlanes: 1, Workers: 2})
	i := &identityTest{lab: lab, cp: lab.Node("cp-1"), first: lab.Node("worker-1"), second: lab.Node("worker-2")}
	i.r = initialized(t, lab)
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Taken", i.taken},
		{"Lost", i.lost},
		{"WithNodeID", i.withNodeID},
		{"Strict", i.strict},
		{"Kubeadm", i.kubeadm},
		{"BareToken", i.bareToken},
		{"Denied", i.denied},
		{"Moved", i.moved},
		{"Lenient", i.lenient},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type identityTest struct {
	lab               *nodes.Lab
	cp, first, second *nodes.Node
	r                 initResult
}

// refused runs a join that must be refused at once, with a way to go on.
func (i *identityTest) refused(t *testing.T, n *nodes.Node, more ...string) {
	t.Helper()
	o := joins(t, n, i.r, more...)
	if o.code != 3 || o.took > budget.Time(limitTaken) {
		t.Errorf("exit code %d after %.1f s, want 3 within %s\n%s%s", o.code, o.took.Seconds(), limitTaken, o.stdout, o.stderr)
	}
	for _, part := range []string{"node worker-1 belongs to another machine, since 20", "hactl node remove worker-1", "--with-node-id"} {
		if !strings.Contains(o.stderr, part) {
			t.Errorf("the error lacks %q", part)
		}
	}
	t.Logf("refused after %.1f s:\n%s", o.took.Seconds(), o.stderr)
}

// taken: the name of a node is refused to another machine, and not to its own.
func (i *identityTest) taken(t *testing.T) {
	t.Logf("the join took %.1f s", mustJoin(t, i.first, i.r).took.Seconds())
	i.refused(t, i.second, "--node-name=worker-1")
	reset(t, i.first)
	mustJoin(t, i.first, i.r)
	if got := kubectl(t, i.cp, "get", "nodes", "-o", `jsonpath={range .items[*]}{.metadata.annotations.hactl\.io/node-identity}{"\n"}{end}`); len(strings.Fields(got)) != 2 {
		t.Errorf("the nodes have the identities\n%s", got)
	}
}

// lost: a machine that has lost its identity is another one, until its node is deleted.
func (i *identityTest) lost(t *testing.T) {
	reset(t, i.first, "--forget-identity")
	i.refused(t, i.first)
	kubectl(t, i.cp, "delete", "node", "worker-1")
	mustJoin(t, i.first, i.r)
}

// withNodeID: two machines of one name join, and keep their names.
func (i *identityTest) withNodeID(t *testing.T) {
	reset(t, i.first)
	flags := []string{"--node-name=web", "--with-node-id"}
	names := func() []string {
		return strings.Fields(kubectl(t, i.cp, "get", "nodes", "-o", "name", "--selector=!node-role.kubernetes.io/control-plane"))
	}
	for _, n := range []*nodes.Node{i.first, i.second} {
		mustJoin(t, n, i.r, flags...)
	}
	before := names()
	if len(before) != 3 || !strings.HasPrefix(before[0], "node/web-") || !strings.HasPrefix(before[1], "node/web-") {
		t.Errorf("the nodes are %q", before)
	}
	if err := i.second.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := i.second.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	reset(t, i.second)
	mustJoin(t, i.second, i.r, flags...)
	if after := names(); !slices.Equal(before, after) {
		t.Errorf("the nodes were %q and are %q", before, after)
	}
	for _, n := range []*nodes.Node{i.first, i.second} {
		reset(t, n)
	}
	mustJoin(t, i.first, i.r)
}

// level changes nodeIdentity.
func (i *identityTest) level(t *testing.T, level string) {
	t.Helper()
	file := "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nnodeIdentity: " + level + "\n"
	if err := i.cp.WriteFile(t.Context(), "/root/identity.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Logf("apply took %.1f s", mustHactl(t, i.cp, "apply", "--config", "/root/identity.yaml").took.Seconds())
}

const automaticApproval = "clusterrolebinding/kubeadm:node-autoapprove-bootstrap"

func (i *identityTest) strict(t *testing.T) {
	i.level(t, "strict")
	kubectl(t, i.cp, "wait", "--for=delete", automaticApproval, "--timeout=30s")
	checkSandbox(t, i.cp, "hactl-node-approver.service")
	const nobody = "no control plane approves the certificates of new nodes"
	must(t, i.cp, "systemctl", "stop", "hactl-node-approver")
	if o := hactl(t, i.cp, "status"); !strings.Contains(o.stdout, nobody) {
		t.Errorf("status does not say that no approver works:\n%s", o.stdout)
	}
	mustHactl(t, i.cp, "init", "phase", "node-approver")
	eventually(t, 10*time.Second, "an approver", func() (bool, string) {
		o := hactl(t, i.cp, "status")
		return !strings.Contains(o.stdout, nobody), o.stdout
	})
	// Upgrades with kubeadm bring it back.
	must(t, i.cp, "kubeadm", "init", "phase", "bootstrap-token", "--skip-token-print")
	kubectl(t, i.cp, "wait", "--for=delete", automaticApproval, "--timeout=30s")
}

// kubeadm joins under a new name.
func (i *identityTest) kubeadm(t *testing.T) {
	command := strings.Fields(strings.TrimPrefix(i.r.Join.WorkerCommand, "hactl "))
	runKubeadm(t, i.lab, i.second, append(command, "--node-name=fresh")...)
	kubectl(t, i.cp, "wait", "--for=create", "node/fresh", "--timeout=30s")
	reset(t, i.second)
}

// bareToken requests a certificate for the name of a control plane, as everybody can who has a token.
func (i *identityTest) bareToken(t *testing.T) {
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		t.Fatal(err)
	}
	request, err := certs.CreateRequest(certs.Leaf{
		CommonName: "system:node:cp-1", Organizations: []string{"system:nodes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key)
	if err != nil {
		t.Fatal(err)
	}
	file := fmt.Sprintf(`apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: thief}
spec: {request: %s, signerName: kubernetes.io/kube-apiserver-client-kubelet, usages: [digital signature, client auth]}
`, base64.StdEncoding.EncodeToString(request))
	if err := i.second.WriteFile(t.Context(), "/root/thief.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	command := strings.Fields(i.r.Join.WorkerCommand)
	token := command[slices.Index(command, "--token")+1]
	must(t, i.second, "kubectl", "--server=https://"+i.cp.Address().String()+":6443", "--insecure-skip-tls-verify", "--token="+token, "create", "--validate=false", "-f", "/root/thief.yaml")
	kubectl(t, i.cp, "wait", "--for=condition=Denied", "csr/thief", "--timeout=10s")
	if got := kubectl(t, i.cp, "get", "csr/thief", "-o", "jsonpath={.status.certificate}"); got != "" {
		t.Error("the thief has a certificate")
	}
}

// denied: the control planes refuse the name, too, if the check on the machine is ignored.
func (i *identityTest) denied(t *testing.T) {
	i.refused(t, i.second, "--node-name=worker-1")
	i.refused(t, i.second, "--node-name=worker-1", "--ignore-preflight-errors="+strings.Trim(i.lab.IgnoredChecks()+",NodeName", ","))
	reset(t, i.second)
	reset(t, i.first)
	t.Logf("the machine of the node joined again in %.1f s", mustJoin(t, i.first, i.r).took.Seconds())
}

// moved: after its node was removed, another machine gets the name, and the first one does not.
func (i *identityTest) moved(t *testing.T) {
	reset(t, i.first)
	mustHactl(t, i.cp, "node", "remove", "worker-1")
	t.Logf("the other machine joined in %.1f s", mustJoin(t, i.second, i.r, "--node-name=worker-1").took.Seconds())
	i.refused(t, i.first)
}

func (i *identityTest) lenient(t *testing.T) {
	i.level(t, "check")
	kubectl(t, i.cp, "get", automaticApproval)
	if o := run(t, i.cp, "ls", "/etc/systemd/system/hactl-node-approver.service"); o.code == 0 {
		t.Error("the approver is still there")
	}
}
