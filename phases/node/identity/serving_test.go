package identity

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

type csr = certificatesv1.CertificateSigningRequest

// hardened is a cluster with the control plane cp-1 and the worker w-2.
type hardened struct {
	*testing.T
	api      *kubetest.Memory
	cluster  *config.Cluster
	approver *Approver
	now      time.Time
}

func newHardened(t *testing.T) *hardened {
	h := &hardened{T: t, api: kubetest.NewMemory(), now: time.Unix(1e9, 0), cluster: &config.Cluster{
		ControlPlaneEndpoint: config.HostPort{Host: "api.example.com"}, APIServerSANs: []string{"10.0.0.100", "*.k8s.example.com"},
	}}
	h.cluster.Default()
	h.approver = &Approver{
		API: h.api, Now: func() time.Time { return h.now }, Report: func(workflow.Kind, string) {},
		Hardened: func(context.Context) (*config.Cluster, error) { return h.cluster, nil },
	}
	h.report("cp-1", "cp-1 10.0.0.1")
	h.report("w-2", "w-2 10.0.0.12 fd00:0::12")
	check(t, h.api.Set(&corev1.Pod{Spec: corev1.PodSpec{NodeName: "cp-1"}, ObjectMeta: metav1.ObjectMeta{
		Namespace: metav1.NamespaceSystem, Name: "kube-apiserver-cp-1", Labels: map[string]string{"component": roster.APIServer},
		Annotations: map[string]string{roster.APIServerAddress: "10.1.0.1:6443"},
	}}))
	return h
}

// report sets the addresses of a Node, as its kubelet may.
func (h *hardened) report(node, hosts string) {
	n := nodeWith(node, "")
	if strings.HasPrefix(node, "cp-") {
		n.Labels = map[string]string{config.ControlPlaneRole: ""}
	}
	for host := range strings.FieldsSeq(hosts) {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: host})
	}
	check(h.T, h.api.Set(n))
}

func (h *hardened) request(node, hosts string) *csr {
	x := &x509.CertificateRequest{Subject: pkix.Name{CommonName: nodeUser + node, Organization: []string{nodeGroup}}}
	for host := range strings.FieldsSeq(hosts) {
		if ip := net.ParseIP(host); ip != nil {
			x.IPAddresses = append(x.IPAddresses, ip)
		} else {
			x.DNSNames = append(x.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, x, newKey(h.T).private)
	check(h.T, err)
	h.now = h.now.Add(time.Minute)
	return &csr{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("csr-", h.now.Unix()), CreationTimestamp: metav1.NewTime(h.now)},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
			SignerName: certificatesv1.KubeletServingSignerName, Username: nodeUser + node, Groups: []string{nodeGroup},
			Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageServerAuth},
		},
	}
}

func (h *hardened) expect(r *csr, approved bool) {
	h.Helper()
	check(h.T, h.api.Set(r))
	check(h.T, h.approver.lookServing(h.Context()))
	check(h.T, h.api.Get(h.Context(), r))
	if got := condition(r, certificatesv1.CertificateApproved) != nil; got != approved {
		h.Errorf("approved: %t, want %t; %+v", got, approved, h.approver.seen)
	}
}

// In each case, the kubelet has written the hosts into its Node.
func TestServingHosts(t *testing.T) {
	for name, c := range map[string]struct{ node, hosts, objection string }{
		"Own":               {"w-1", "w-1 10.0.0.11 fd00::11", ""},
		"PlaneWithEndpoint": {"cp-1", "cp-1 10.0.0.100", ""},
		"PlaneBeforeWorker": {"cp-2", "10.0.0.12", ""},
		"OtherAddress":      {"w-1", "w-1 10.0.0.12", "also reported by node w-2"},
		"OtherSpelling":     {"w-1", "fd00::12", "also reported by node w-2"},
		"PlaneAddress":      {"w-1", "::ffff:10.0.0.1", "also reported by node cp-1"},
		"OtherName":         {"w-1", "CP-1.", "name of another node"},
		"AnyName":           {"w-1", "bank.example.com", "not the name of the node"},
		"Wildcard":          {"w-1", "*.example.com", "not the DNS name"},
		"SecondNetwork":     {"w-1", "10.1.0.1", "belongs to the API servers"},
		"ExtraSAN":          {"w-1", "10.0.0.100", "belongs to the API servers"},
		"NamedAsEndpoint":   {"api.example.com", "api.example.com", "belongs to the API servers"},
		"NamedAsWildcard":   {"a.k8s.example.com", "a.k8s.example.com", "belongs to the API servers"},
		"NamedAsService":    {"kubernetes.default.svc", "kubernetes.default.svc", "reserved"},
		"NamedAsAddress":    {"10.0.0.12", "10.0.0.12", "also reported by node w-2"},
		"Service":           {"w-1", "10.96.0.1", "range of Services"},
		"Loopback":          {"w-1", "127.0.0.1", "not the address"},
		"TooMany":           {"w-1", strings.Repeat("w-1 ", maxHosts+1), "65 names"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHardened(t)
			h.report(c.node, c.hosts)
			h.expect(h.request(c.node, c.hosts), c.objection == "")
			found := WaitingKubelets(t.Context(), h.api, h.cluster, h.now.Add(servingDelay))
			if len(found) != 1 || !strings.Contains(found[0].Why, c.objection) {
				t.Errorf("status shows %v, want %q", found, c.objection)
			}
		})
	}
}

func TestServingRequestsThatStayPending(t *testing.T) {
	for name, change := range map[string]func(*hardened, *csr){
		"OtherNode":   func(_ *hardened, r *csr) { r.Spec.Username = nodeUser + "cp-1" },
		"Token":       func(_ *hardened, r *csr) { r.Spec.Username = "system:bootstrap:abcdef" },
		"NoGroup":     func(_ *hardened, r *csr) { r.Spec.Groups = nil },
		"Signer":      func(_ *hardened, r *csr) { r.Spec.SignerName = certificatesv1.KubeAPIServerClientSignerName },
		"ClientUsage": func(_ *hardened, r *csr) { r.Spec.Usages[0] = certificatesv1.UsageClientAuth },
		"Unreported":  func(h *hardened, _ *csr) { h.report("w-2", "w-2") },
		"RemovedNode": func(h *hardened, _ *csr) { check(h.T, h.api.Delete(h.Context(), nodeWith("w-2", ""))) },
		"NotHardened": func(h *hardened, _ *csr) { h.cluster = nil },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHardened(t)
			r := h.request("w-2", "w-2 10.0.0.12")
			change(h, r)
			h.expect(r, false)
		})
	}
}

func TestAnAddressStaysWithItsNode(t *testing.T) {
	h := newHardened(t)
	h.expect(h.request("w-2", "w-2 10.0.0.12"), true)
	h.report("w-1", "w-2 10.0.0.12")
	waiting := h.request("w-1", "10.0.0.12")
	h.expect(waiting, false)
	h.expect(h.request("w-2", "w-2 10.0.0.12"), true)

	h.report("w-2", "w-2 10.0.0.22")
	h.now = h.now.Add(time.Minute)
	h.expect(waiting, true)
}

func TestWhatAnAdministratorApprovedIsRenewed(t *testing.T) {
	const hosts = "w-2 w-2.cloud.internal"
	h := newHardened(t)
	h.report("w-2", hosts)
	r := h.request("w-2", hosts)
	h.expect(r, false)
	r.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{
		{Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue},
	}
	h.expect(r, true)
	h.expect(h.request("w-2", hosts), true)
}
