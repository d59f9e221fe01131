package rollout

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const signatureKey = "signature"

// signature proves that a control plane published a rollout. It is made with the API server's
// key: every control plane has one, even with an external CA, and every node can verify it.
type signature struct {
	// Time orders the rollouts, so that an old one cannot be replayed.
	Time time.Time `json:"time"`
	// Certificate is the signer's, with its chain, in PEM.
	Certificate string `json:"certificate"`
	Value       []byte `json:"value"`
}

// message returns what is signed. Its first words keep it apart from the key's use in TLS.
func (c content) message(at time.Time) []byte {
	text := fmt.Appendf(nil, "hactl rollout v1\n%d\n", at.UnixNano())
	for _, part := range []string{c.rollout, c.cluster, c.kubelet, c.own} {
		text = fmt.Appendf(text, "%x\n", sha256.Sum256([]byte(part)))
	}
	return text
}

// Verify returns when a control plane signed this rollout together with this configuration.
// It trusts only the CA in this node's kubelet.conf.
func (p *Published) Verify(ctx context.Context, files host.Files, now time.Time) (time.Time, error) {
	if p.signature == "" {
		return time.Time{}, errors.New("no control plane has signed it")
	}
	var s signature
	if err := json.Unmarshal([]byte(p.signature), &s); err != nil {
		return time.Time{}, errors.New("its signature cannot be read")
	}
	roots, err := trustedRoots(ctx, files)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the CA of this node: %w", err)
	}
	signer, err := s.signer(roots, now)
	if err != nil {
		return time.Time{}, fmt.Errorf("its signer is not a control plane: %s", textfile.Foreign(err.Error()))
	}
	algorithm := x509.SHA256WithRSA
	if signer.PublicKeyAlgorithm == x509.ECDSA {
		algorithm = x509.ECDSAWithSHA256
	}
	if signer.CheckSignature(algorithm, p.content.message(s.Time), s.Value) != nil {
		return time.Time{}, errors.New("it was changed after it was signed")
	}
	return s.Time, nil
}

// signer returns the certificate if it is that of an API server.
func (s signature) signer(roots *x509.CertPool, now time.Time) (*x509.Certificate, error) {
	chain, err := certs.ParseCerts([]byte(s.Certificate))
	if err != nil {
		return nil, err
	}
	// A kubelet can request a serving certificate for any host name, but only with this
	// subject (kubernetes v1.37, pkg/apis/certificates/helpers.go).
	if strings.HasPrefix(chain[0].Subject.CommonName, "system:node:") {
		return nil, errors.New("the certificate belongs to a kubelet")
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err = chain[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: now,
		DNSName: "kubernetes.default.svc", KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	return chain[0], err
}

func trustedRoots(ctx context.Context, files host.Files) (*x509.CertPool, error) {
	conf, err := nodefiles.ReadKubeconfig(ctx, files, nodefiles.Conf("kubelet.conf"))
	if err == nil {
		err = conf.Usable()
	}
	if err != nil {
		return nil, err
	}
	data := conf.Cluster.CertificateAuthorityData
	if file := conf.Cluster.CertificateAuthority; len(data) == 0 {
		if !path.IsAbs(file) {
			file = nodefiles.Conf(file)
		}
		if data, err = files.ReadFile(ctx, file); err != nil {
			return nil, err
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return nil, errors.New("kubelet.conf has no CA certificate")
	}
	return roots, nil
}

// Signing is the input of SignPhase.
type Signing struct {
	*Task
	Now func() time.Time
}

// SignPhase signs the rollout together with the configuration that this run has stored, so
// that the timers of other nodes follow it. It sets Task.Signed.
func SignPhase() workflow.Phase[Signing] {
	return workflow.Phase[Signing]{
		Name: "sign", Title: "sign the change of the configuration", Hidden: true,
		Writes: []string{"ConfigMap kube-system/" + objectName},
		Skip: func(t *Signing) string {
			if t.Unsigned {
				return "no timer is to apply the change"
			}
			return t.imagined()
		},
		Apply: signPublished,
	}
}

func signPublished(ctx context.Context, t *Signing) error {
	p, err := ReadPublished(ctx, t.API, t.Limit)
	if err != nil || p.Rollout.ID == "" || len(p.Rollout.Begun) > 0 {
		return err
	}
	same, err := p.content.holds(t.Config)
	if err != nil {
		return err
	}
	if !same {
		return faults.CodeUnsafe.Fault("the configuration of the cluster was changed while this command ran", nil,
			"check it: hactl config print cluster", "then run the same command again")
	}
	if at, err := p.Verify(ctx, t.Files, t.Now()); err == nil && !at.Before(t.Signed) {
		t.Signed = at
		return nil
	}
	at := later(t.Now(), t.Signed.Add(time.Millisecond)) // the previous signer's clock may be ahead
	if p.signature, err = t.sign(ctx, p.content, at); err == nil {
		_, err = p.Verify(ctx, t.Files, t.Now())
	}
	if err != nil {
		workflow.Warn(ctx, "this node cannot sign the change, so the others need hactl node refresh: "+err.Error())
		return nil
	}
	t.Signed = at
	cm := object()
	cm.Data = map[string]string{objectKey: p.content.rollout, signatureKey: p.signature}
	return kube.PutAll(ctx, t.API, t.Limit, cm)
}

func (t *Signing) sign(ctx context.Context, c content, at time.Time) (string, error) {
	certPEM, certErr := t.Files.ReadFile(ctx, path.Join(t.Config.CertificatesDir, "apiserver.crt"))
	keyPEM, keyErr := t.Files.ReadFile(ctx, path.Join(t.Config.CertificatesDir, "apiserver.key"))
	if err := errors.Join(certErr, keyErr); err != nil {
		return "", err
	}
	chain, certErr := certs.ParseCerts(certPEM) // the file may hold the key, too
	key, keyErr := certs.ParseKey(keyPEM)
	if err := errors.Join(certErr, keyErr); err != nil {
		return "", err
	}
	value, err := crypto.SignMessage(key, rand.Reader, c.message(at), crypto.SHA256)
	if err != nil {
		return "", err
	}
	data, err := json.Marshal(signature{Time: at.UTC(), Certificate: string(certs.EncodeCert(chain...)), Value: value})
	return string(data), err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
