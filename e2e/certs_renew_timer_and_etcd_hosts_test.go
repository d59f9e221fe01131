//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestRenewalTimer gives certificates a short life and lets the timers of all nodes
// renew them, while clients use the cluster. With HACTL_LIMITS=1, it waits for a second life.
func TestRenewalTimer(t *testing.T) {
	const life = 10 * time.Minute
	lives := 1
	if budget.Strict() {
		lives = 2
	}
	lab, r := balanced(t, "renewtimer", 1, "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nrenewCertificates: true\n")
	mustJoin(t, lab.Node("worker-1"), r)
	cp := lab.Node("cp-1")
	// All certificates get another life, and the timers the times that suit it.
	live := func(d time.Duration) {
		reconfigure(t, cp, func(conf string) string { return valid(conf, d) })
		for i := range 3 {
			n := lab.Node(fmt.Sprintf("cp-%d", i+1))
			mustHactl(t, n, "certs", "renew", "all")
			mustHactl(t, n, "certs", "auto", "enable")
		}
	}
	underLoad(t, lab, fmt.Sprintf("%d lives of %s", lives, life), 0, func() {
		live(life) // the load keeps its first certificate, which is valid for a year
		<-time.After(time.Duration(lives)*life + 30*time.Second)
	})
	for _, n := range lab.Nodes() {
		const errors = "{ journalctl -u kubelet; grep -rhs . /var/log/pods; } | grep -m3 'x509: certificate has expired' || true"
		if found := must(t, n, "sh", "-c", errors); found != "" {
			t.Errorf("%s met an expired certificate:\n%s", n.Name(), found)
		}
		if n.Role() == nodes.ControlPlane {
			t.Logf("%s: %s", n.Name(), mustHactl(t, n, "certs", "auto", "status").stdout)
		}
	}
	live(365 * 24 * time.Hour)
	healthyStatus(t, cp)
}

// TestExpiredEtcdHosts lets the certificates of an external etcd and of its control
// planes expire while all hosts are off.
func TestExpiredEtcdHosts(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "expiredetcd", ControlPlanes: 2, Workers: 3, LoadBalancers: 1})
	etcdHostInit(t, lab)
	etcdHostJoin(t, lab)
	etcdHostUsed(t, lab)
	cp, first := lab.Node("cp-1"), lab.Node("worker-1")
	kubectl(t, cp, "create", "configmap", "kept", "--from-literal=a=b")
	planes := []*nodes.Node{cp, lab.Node("cp-2")}
	all := append(planes, first, lab.Node("worker-2"), lab.Node("worker-3"))
	conf := clusterConfiguration(t, cp)
	for _, n := range planes {
		shorten(t, n, conf)
	}
	for _, n := range all {
		shortenEtcd(t, n, first)
	}
	sleep(t, all...)

	mustHactl(t, first, "certs", "renew", "all")
	renewSigned(t, lab.Node("worker-2"), first)
	eventually(t, time.Minute, "two of three members to have a quorum", func() (bool, string) {
		o := run(t, first, etcdctlCommand("get", "none")...) // a linearizable read
		return o.code == 0, o.stderr
	})
	const dir = "/root/new"
	mustHactl(t, first, "etcd", "credentials", "export", "--directory", dir)
	for _, n := range planes {
		o := hactl(t, n, "certs", "renew", "all", "--config", "/root/cluster.yaml")
		t.Logf("%s with an expired client certificate: %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
		if o.code != 1 || !strings.Contains(o.stderr, "hactl etcd credentials export") {
			t.Errorf("%s with an expired client certificate: exit code %d", n.Name(), o.code)
		}
		copyDir(t, first, dir, n, pkiDir)
		o = mustHactl(t, n, "certs", "renew", "all", "--config", "/root/cluster.yaml")
		t.Logf("%s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
	}
	if got := kubectl(t, cp, "get", "configmap", "kept", "-o", "jsonpath={.data.a}"); got != "b" {
		t.Errorf("data was lost: %q", got)
	}
	renewSigned(t, lab.Node("worker-3"), first)
	healthyMembers(t, first, "worker-1", "worker-2", "worker-3")
}

// shortenEtcd signs the certificates of etcd's CA on a node again, so that they expire
// after life. The signer has the CA's key.
func shortenEtcd(t *testing.T, n, signer *nodes.Node) {
	t.Helper()
	ca, err := tls.X509KeyPair([]byte(must(t, signer, "cat", pkiDir+"/etcd/ca.crt")), []byte(must(t, signer, "cat", pkiDir+"/etcd/ca.key")))
	if err != nil {
		t.Fatal(err)
	}
	for file := range strings.FieldsSeq(must(t, n, "find", pkiDir, "-name", "*.crt", "!", "-name", "*ca.crt")) {
		block, _ := pem.Decode([]byte(must(t, n, "cat", file)))
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		if leaf.CheckSignatureFrom(ca.Leaf) != nil {
			continue
		}
		leaf.NotAfter = time.Now().Add(life)
		signed, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.WriteFile(t.Context(), file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
