package rotateca

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates"
)

const nodeUser = "system:node:"

// successor describes a certificate with the subject, names and lifetime of old.
func successor(old *x509.Certificate) certs.Leaf {
	l := certs.Leaf{
		CommonName: cmp.Or(old.Subject.CommonName, "unnamed"), Organizations: old.Subject.Organization,
		DNSNames: old.DNSNames, Usages: old.ExtKeyUsage,
		Validity: max(time.Hour, old.NotAfter.Sub(old.NotBefore).Truncate(time.Hour)),
	}
	if len(l.Usages) == 0 {
		l.Usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	for _, ip := range old.IPAddresses {
		a, _ := netip.AddrFromSlice(ip)
		l.IPs = append(l.IPs, a)
	}
	return l
}

// reissue is the issuer of a real run. Each certificate gets a new key: the old one may have
// leaked together with the CA's.
func (t *Task) reissue(ctx context.Context, c change, file string, old *x509.Certificate) (cert, key []byte, err error) {
	if t.isWorker() {
		return t.request(ctx, c, file, old)
	}
	signer := t.stage().signer()
	ca := certs.Authority{Cert: c.Anchors[signer].cert, Key: t.private(ctx, c, signer)}
	if ca.Key == nil {
		saved, ok := t.state.Secrets.Leaves[file]
		if !ok || signer != oldKey {
			return nil, nil, cannotReplace(file, c.Key, signer)
		}
		return saved.Cert, saved.Key, nil
	}
	private, key, err := keypair.NewKey(ctx, nil, certs.AlgorithmOf(old.PublicKey))
	if err != nil {
		return nil, nil, err
	}
	leaf := successor(old)
	if !old.NotAfter.Before(c.Anchors[signer.other()].cert.NotAfter) { // the end of its CA had cut it short
		leaf.Validity = max(leaf.Validity, certs.DefaultValidity)
	}
	pair, err := ca.Issue(leaf, private, t.Now())
	if err != nil {
		return nil, nil, fmt.Errorf("replace %s: %w", file, err)
	}
	return certs.EncodeCert(pair.Cert), key, nil
}

func (t *Task) ofKubelet(file string, c *x509.Certificate) bool {
	return file == t.layout.kubeletServing || strings.HasPrefix(c.Subject.CommonName, nodeUser)
}

// request gets a certificate as the kubelet would, while its current one still works. The key is
// kept, so that a request that needs a person's approval is the same in the next run.
func (t *Task) request(ctx context.Context, c change, file string, old *x509.Certificate) (cert, key []byte, err error) {
	open := t.state.Secrets.Requests
	if open[file] == nil {
		if _, open[file], err = keypair.NewKey(ctx, nil, certs.ECDSAP256); err == nil {
			err = t.saveState(ctx)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	r, err := t.signingRequest(file, old, open[file])
	if err != nil {
		return nil, nil, err
	}
	if err := t.awaitAnswer(ctx, r); err != nil {
		return nil, nil, faults.CodeTimeout.Fault("the cluster has not signed the successor of "+file, err,
			"if the request is pending, approve it: kubectl certificate approve "+r.Name, "then run the same command again")
	}
	signer := t.stage().signer()
	if list, err := certs.ParseCerts(r.Status.Certificate); err == nil && c.Anchors[signer].issued(list[0]) {
		return r.Status.Certificate, open[file], nil
	}
	delete(open, file)
	return nil, nil, errors.Join(faults.CodeFailed.Fault(fmt.Sprintf("the %s CA did not sign the successor of %s", signer, file), nil,
		"see why: kubectl describe csr "+r.Name, "then run the same command again"), t.saveState(ctx))
}

func (t *Task) signingRequest(file string, old *x509.Certificate, key []byte) (*certificatesv1.CertificateSigningRequest, error) {
	private, err := certs.ParseKey(key)
	if err != nil {
		return nil, err
	}
	leaf, usage := successor(old), certificatesv1.UsageClientAuth
	leaf.CommonName, leaf.Organizations = nodeUser+t.Name, []string{templates.NodesGroup}
	r := &certificatesv1.CertificateSigningRequest{}
	r.Name, r.Spec.SignerName = "hactl-rotation-"+digest(key)[:16], certificatesv1.KubeAPIServerClientKubeletSignerName
	if file == t.layout.kubeletServing {
		r.Spec.SignerName, usage = certificatesv1.KubeletServingSignerName, certificatesv1.UsageServerAuth
	}
	r.Spec.Usages = []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, usage}
	r.Spec.Request, err = certs.CreateRequest(leaf, private)
	return r, err
}

// awaitAnswer submits a request, and returns when it is signed or refused.
func (t *Task) awaitAnswer(ctx context.Context, r *certificatesv1.CertificateSigningRequest) error {
	err := kube.Retry(ctx, t.api, wait.Outage, kube.Title(r), func(ctx context.Context) error { return t.api.Create(ctx, r.DeepCopy()) })
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	return wait.For(ctx, wait.Outage, wait.Condition{
		What: "request " + r.Name + " is approved and signed", Remote: true,
		Check: func(ctx context.Context) (bool, string, error) {
			err := t.api.Get(ctx, r)
			refused := slices.ContainsFunc(r.Status.Conditions, func(c certificatesv1.CertificateSigningRequestCondition) bool {
				return c.Type == certificatesv1.CertificateDenied || c.Type == certificatesv1.CertificateFailed
			})
			return refused || len(r.Status.Certificate) > 0, "", err
		},
	})
}
