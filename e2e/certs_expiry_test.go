//go:build linux && e2e

package e2e

import (
	"crypto/x509"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// expiration has the fields of `certs check-expiration -o json` that tests read.
type expiration struct {
	Kind, APIVersion                     string
	Certificates, CertificateAuthorities []map[string]any
	FurtherCertificates                  []struct{ Name string }
	Served                               []struct{ Node, Component, Address, Error string }
	Ending                               []string
	NeedsAttention                       []struct{ What string }
}

// expirationOf runs hactl certs check-expiration.
func expirationOf(t *testing.T, n *nodes.Node, args ...string) (r expiration, o outcome) {
	t.Helper()
	o = hactl(t, n, append([]string{"certs", "check-expiration", "-o", "json"}, args...)...)
	result(t, o.stdout, &r)
	return r, o
}

// TestExpiration compares check-expiration with the real kubeadm's on the same node,
// and checks what hactl adds to it, also while the cluster is down.
func TestExpiration(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "expiry", ControlPlanes: 2, Workers: 1, LoadBalancers: 1})
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	r := initialized(t, lab)
	mustJoin(t, lab.Node("cp-2"), r)
	mustJoin(t, worker, r)
	kubectl(t, cp, "wait", "--for=create", "node/worker-1", "--timeout=60s")
	for _, n := range []*nodes.Node{cp, lab.Node("cp-2")} { // kubeadm fails on a worker
		t.Run("AsKubeadm/"+n.Name(), func(t *testing.T) { sameAsKubeadm(t, n) })
	}
	t.Run("Served", func(t *testing.T) {
		r, o := expirationOf(t, cp, "--within", "30d")
		if o.code != 0 || len(r.NeedsAttention)+len(r.Ending) > 0 {
			t.Errorf("exit code %d, %+v, %q", o.code, r.NeedsAttention, r.Ending)
		}
		ports := map[string][]string{}
		for _, s := range r.Served {
			_, port, _ := net.SplitHostPort(s.Address)
			if s.Component == "kube-apiserver (loopback)" {
				port += " loopback"
			}
			ports[s.Node] = append(ports[s.Node], port)
			if s.Error != "" {
				t.Errorf("%+v", s)
			}
		}
		want := map[string][]string{
			"cp-1":     {"10250", "10257", "10259", "2379", "2380", "6443", "6443 loopback"},
			"cp-2":     {"10250", "2379", "2380", "6443", "6443 loopback"},
			"worker-1": {"10250"},
		}
		for _, list := range ports {
			slices.Sort(list)
		}
		if diff := cmp.Diff(want, ports); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		if r, o := expirationOf(t, cp, "--within", "400d", "--local"); o.code != 1 || len(r.Ending) != 19 {
			t.Errorf("exit code %d, %d end: %q", o.code, len(r.Ending), r.Ending)
		}
	})
	t.Run("KubeletExpired", func(t *testing.T) { kubeletExpired(t, cp, worker) })
	t.Run("Down", func(t *testing.T) {
		if err := lab.Node("cp-2").PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
		r, o := expirationOf(t, cp)
		if o.code != 0 || o.took > budget.Time(6*time.Second) || len(r.Certificates) != 11 || len(r.Served) < 6 {
			t.Errorf("exit code %d after %s, %+v", o.code, o.took, r)
		}
		t.Logf("without quorum, it took %.1f s", o.took.Seconds())
	})
}

// sameAsKubeadm compares the fields and the tables.
func sameAsKubeadm(t *testing.T, n *nodes.Node) {
	var theirs expiration
	kubeadm := []string{"kubeadm", "certs", "check-expiration"}
	if err := json.Unmarshal([]byte(must(t, n, append(kubeadm, "-o", "json")...)), &theirs); err != nil {
		t.Fatal(err)
	}
	ours, o := expirationOf(t, n)
	if o.code != 0 {
		t.Errorf("exit code %d\n%s", o.code, o.stderr)
	}
	fields := func(e expiration) (list []map[string]any) {
		for _, c := range slices.Concat(e.Certificates, e.CertificateAuthorities) {
			if left, _ := c["residualTime"].(float64); left > 0 {
				c["residualTime"] = "some"
			}
			delete(c, "path")
			list = append(list, c)
		}
		return append(list, map[string]any{"kind": e.Kind, "apiVersion": e.APIVersion})
	}
	if diff := cmp.Diff(fields(theirs), fields(ours)); diff != "" {
		t.Errorf("-kubeadm +hactl\n%s", diff)
	}
	_, table, ok := strings.Cut(must(t, n, kubeadm...), "CERTIFICATE  ")
	if text := hactl(t, n, kubeadm[1:]...).stdout; !ok || !strings.HasPrefix(text, "CERTIFICATE  "+table) {
		t.Errorf("kubeadm:\n%s\nhactl:\n%s", table, text)
	}
}

// kubeletExpired replaces the worker's client certificate with one that has expired.
func kubeletExpired(t *testing.T, cp, worker *nodes.Node) {
	const file = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	list, err := certs.ParseCerts([]byte(must(t, cp, "cat", pkiDir+"/ca.crt")))
	if err != nil {
		t.Fatal(err)
	}
	key, err := certs.ParseKey([]byte(must(t, cp, "cat", pkiDir+"/ca.key")))
	if err != nil {
		t.Fatal(err)
	}
	leaf := certs.Leaf{CommonName: "system:node:worker-1", Organizations: []string{"system:nodes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, Validity: time.Millisecond}
	pair, err := (&certs.Authority{Cert: list[0], Key: key}).Issue(leaf, key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	old := must(t, worker, "readlink", "-f", file)
	must(t, worker, "rm", file)
	if err := worker.WriteFile(t.Context(), file, certs.EncodeCert(pair.Cert), 0o600); err != nil {
		t.Fatal(err)
	}
	r, o := expirationOf(t, worker, "--within", "0d")
	if o.code != 1 || !slices.Equal(r.Ending, []string{"kubelet-client"}) || len(r.NeedsAttention) != 1 || !strings.Contains(r.NeedsAttention[0].What, "it expired at") {
		t.Errorf("exit code %d, %+v, %q", o.code, r.NeedsAttention, r.Ending)
	}
	must(t, worker, "ln", "-sf", old, file)
}
