//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/e2e/nodes"
)

const caFile = pkiDir + "/ca.crt"

// TestFleetUndo renews the CA under load, and takes back a rotation and the encryption. Then it maintains the
// cluster past a dead worker.
func TestFleetUndo(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "fleet-undo", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	for _, n := range f.allButLaptop() {
		makeFrugal(t, n)
	}
	f.change(t, "apply")
	clients := &rotationClients{lab: f.Lab, endpoint: virtualEndpoint()}
	t.Run("RenewCA", func(t *testing.T) { f.renewsCA(t, clients) })
	prerequisite(t, "RollBackRotation", func(t *testing.T) { f.rollsBackRotation(t, clients) })
	t.Run("DisableEncryption", func(t *testing.T) { f.disablesEncryption(t, clients) })
	t.Logf("%d of %d requests failed", clients.failed, clients.requests)
	t.Run("DeadWorker", f.maintainsPastDeadWorker)
}

func (f *fleetLab) renewsCA(t *testing.T, clients *rotationClients) {
	cp := f.Node("cp-1")
	field := func(n *nodes.Node, flag string) string {
		return must(t, n, "openssl", "x509", "-noout", "-in", caFile, flag)
	}
	f.cluster(t, "renew ca --yes", 0, "less than a day ago")
	f.backdateCA(t)
	key := field(cp, "-pubkey")
	must(t, cp, "cp", "/etc/kubernetes/admin.conf", "/root/old.conf")
	clients.during(t, func() { f.change(t, "renew ca") })
	renewedEnd := field(cp, "-enddate")
	must(t, cp, "openssl", "x509", "-noout", "-in", caFile, "-checkend", fmt.Sprint(int((certs.DefaultCAValidity - time.Hour).Seconds())))
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "worker-1"} {
		if n := f.Node(name); field(n, "-pubkey") != key || field(n, "-enddate") != renewedEnd {
			t.Errorf("%s has another key, or %s instead of %s", name, field(n, "-enddate"), renewedEnd)
		}
	}
	must(t, cp, "kubectl", "--kubeconfig=/root/old.conf", "get", "nodes")
	f.cluster(t, "status", 0)
}

// backdateCA makes the CA's certificate two days older on all nodes.
func (f *fleetLab) backdateCA(t *testing.T) {
	cp := f.Node("cp-1")
	ca, err := tls.X509KeyPair([]byte(must(t, cp, "cat", caFile)), []byte(must(t, cp, "cat", pkiDir+"/ca.key")))
	fatalIf(t, err)
	older := *ca.Leaf
	older.NotBefore = older.NotBefore.AddDate(0, 0, -2)
	older.NotAfter = older.NotAfter.AddDate(0, 0, -2)
	signed, err := x509.CreateCertificate(rand.Reader, &older, &older, older.PublicKey, ca.PrivateKey)
	fatalIf(t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "worker-1"} {
		fatalIf(t, f.Node(name).WriteFile(t.Context(), caFile, text, 0o644))
	}
}

// killAtSecondCA ends a node's hactl as soon as its ca.crt has two certificates. It prints how many the running
// controller manager would then find, which signs only with a single one.
const killAtSecondCA = `count() { grep -c 'BEGIN CERTIFICATE' "$1"; }
until [ "$(count ` + caFile + `)" -gt 1 ]; do sleep 0.05; done
pkill -KILL -f '^[^ ]*hactl.* certs rotate-ca'
count "$(pgrep -af '^kube-controller-manager' | sed 's/.*--cluster-signing-cert-file=//; s/ .*//')"`

// rollsBackRotation kills a rotation while the second control plane learns to trust the new CA, and lets a worker join
// before it goes on.
func (f *fleetLab) rollsBackRotation(t *testing.T, clients *rotationClients) {
	cp := f.Node("cp-1")
	oldCA := must(t, cp, "cat", caFile)
	must(t, cp, "cp", "/etc/kubernetes/admin.conf", "/root/old.conf")
	clients.during(t, func() {
		var killer sync.WaitGroup
		killer.Go(func() {
			if o := run(t, f.Node("cp-2"), "timeout", "300", "sh", "-ec", killAtSecondCA); o.code != 0 || strings.TrimSpace(o.stdout) != "1" {
				t.Errorf("exit code %d; the controller manager's signing file has %q certificates\n%s", o.code, o.stdout, o.stderr)
			}
		})
		f.killAt(t, "rotate-ca ca", "^cp-2: : progress$") // it would try again
		killer.Wait()
		f.file += "- {name: worker-2, address: 10.0.0.22}\n"
		f.change(t, "apply")
		f.change(t, "rotate-ca ca", "still trusted")
	})
	must(t, cp, "cp", "/etc/kubernetes/admin.conf", "/root/new.conf")

	f.change(t, "rotate-ca --rollback")
	for _, n := range f.allButLaptop() {
		if must(t, n, "cat", caFile) != oldCA {
			t.Errorf("%s does not have the old CA alone", n.Name())
		}
		reachesKubelet(t, cp, n.Name(), "PodList")
	}
	must(t, cp, "kubectl", "--kubeconfig=/root/old.conf", "get", "nodes")
	o := run(t, cp, "kubectl", "--kubeconfig=/root/new.conf", "--insecure-skip-tls-verify", "get", "--raw", "/api")
	if !strings.Contains(o.stderr, "You must be logged in") {
		t.Errorf("a certificate of the new CA is not refused: %s%s", o.stdout, o.stderr)
	}
	f.cluster(t, "status", 0)
	f.cluster(t, "plan --exit-code", 0)
}

func (f *fleetLab) disablesEncryption(t *testing.T, clients *rotationClients) {
	const word = "only-in-this-secret"
	cp := f.Node("cp-1")
	isStoredPlain := func() bool {
		const pki = "/etc/kubernetes/pki/etcd/"
		stored := kubectl(t, cp, "-n", "kube-system", "exec", "etcd-cp-1", "--", "etcdctl", "--cacert", pki+"ca.crt",
			"--cert", pki+"healthcheck-client.crt", "--key", pki+"healthcheck-client.key", "get", "/registry/secrets/default/kept")
		return strings.Contains(stored, word)
	}
	kubectl(t, cp, "create", "secret", "generic", "kept", "--from-literal=word="+word)
	f.change(t, "encryption enable")
	if isStoredPlain() {
		t.Fatal("the Secret is not encrypted")
	}
	clients.during(t, func() { f.change(t, "encryption disable") })
	if !isStoredPlain() {
		t.Error("the Secret is still encrypted")
	}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		kubectl(t, cp, "--server", fmt.Sprintf("https://%s:6443", f.Node(name).Address()), "get", "secret", "kept")
	}
	f.cluster(t, "status", 0)
	f.cluster(t, "plan --exit-code", 0)
}

// maintainsPastDeadWorker reconfigures the kubelets and reboots the hosts. A later run catches up with the dead one.
func (f *fleetLab) maintainsPastDeadWorker(t *testing.T) {
	const hasNewLimit = "--for=jsonpath={.status.capacity.pods}=50"
	cp, dead := f.Node("cp-1"), f.Node("worker-1")
	living := []string{"cp-1", "cp-2", "cp-3", "worker-2"}
	f.cutPower(t, dead.Name())
	kubectl(t, cp, "wait", "--for=condition=Ready=Unknown", "node/"+dead.Name(), "--timeout=3m")

	f.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"
	f.cluster(t, "apply --yes", 1, "worker-1 does not answer", "Everything else is done.")
	kubectl(t, cp, append([]string{"wait", hasNewLimit, "nodes"}, living...)...)

	bootID := func(name string) string { return must(t, f.Node(name), "cat", "/proc/sys/kernel/random/boot_id") }
	before := make(map[string]string)
	for _, name := range living {
		before[name] = bootID(name)
	}
	f.cluster(t, "reboot --yes", 1, "worker-1 does not answer", "Everything else is done.")
	for _, name := range living {
		if bootID(name) == before[name] {
			t.Errorf("%s was not rebooted", name)
		}
		if kubectl(t, cp, "get", "node", name, "-o", "jsonpath={.spec.unschedulable}") != "" {
			t.Errorf("%s is still cordoned", name)
		}
	}

	fatalIf(t, dead.Boot(t.Context()))
	kubectl(t, cp, "wait", "--for=condition=Ready", "node/"+dead.Name(), "--timeout=3m")
	f.change(t, "apply")
	kubectl(t, cp, "wait", hasNewLimit, "node/"+dead.Name())
	f.settled(t, "cp-1", 3)
	f.cluster(t, "plan --exit-code", 0)
}
