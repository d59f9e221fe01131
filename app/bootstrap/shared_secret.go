package bootstrap

import (
	"context"
	"crypto/x509"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

// share lets a whole init use the values that are derived from the shared secret.
func (in *InitInput) share(ctx context.Context, a *app.App) error {
	if in.Shared.Value == "" || len(in.Only) > 0 {
		return nil
	}
	secret, err := in.Shared.Derive()
	if err != nil {
		return err
	}
	secret = keptSecret(ctx, a, secret)
	c := in.Config
	if c.CertificateKey != "" {
		return faults.CodeUsage.Fault("a shared secret and a certificate key cannot be used together", nil, "leave out the certificate key: it is derived from the secret")
	}
	if in.Shared.TTL == 0 {
		in.Warnings = append(in.Warnings, app.EndlessSecret)
	}
	c.CertificateKey, in.UploadCerts, in.HideKey, in.HideToken = secret.CertificateKey, true, true, true
	in.sharedToken = token.Shared(secret.Token, in.Shared.TTL)
	if len(c.Tokens) == 1 && c.Tokens[0].Value == "" && c.Tokens[0].Description == "" {
		c.Tokens = nil // the one that init makes by default
	}
	c.Tokens = append(c.Tokens, in.sharedToken)
	return nil
}

// keptSecret returns the form of the secret that this node's cluster already uses, so
// that a repeated init does not replace it. Without a running cluster, it returns secret.
func keptSecret(ctx context.Context, a *app.App, secret *sharedsecret.Secret) *sharedsecret.Secret {
	admin := nodefiles.Conf("admin.conf")
	if !nodefiles.Any(ctx, a.Host, admin) {
		return secret
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if used, err := app.SecretInUse(ctx, app.NewMachine(a.Ports, false).DialNear(ctx, []string{admin}), secret); err == nil {
		return used
	}
	return secret
}

// shareTasks sets what init does with the shared secret.
func shareTasks(m *app.Machine, s *Initial, in InitInput) {
	if in.sharedToken.Value == "" {
		return
	}
	s.Publish.Owner = token.Secret(in.sharedToken, m.Now())
	s.share = token.Share{API: m.API, Limit: in.Config.Timeouts.KubernetesAPI, Token: in.sharedToken}
	s.join.SharedSecretFile = "FILE"
	if regexp.MustCompile(`^[0-9A-Za-z/._-]{2,}$`).MatchString(in.Shared.File) {
		s.join.SharedSecretFile = in.Shared.File
	}
}

// share sets in the configuration what is derived from the shared secret, if there is
// one.
func (in *JoinInput) share() (*sharedsecret.Secret, error) {
	if in.Shared == "" {
		return nil, nil
	}
	secret, err := sharedsecret.Parse(in.Shared)
	if err == nil {
		err = secret.Join(in.Config)
	}
	return secret, err
}

// find finds the cluster. If it uses the undecoded form of the shared secret, the join
// continues with that form.
func (j *joiner) find(ctx context.Context, d *discovery.Task) (*discovery.Found, error) {
	found, err := j.Discovery(ctx, d)
	var other *discovery.OtherSecretError
	if j.shared == nil || !errors.As(err, &other) {
		return found, err
	}
	raw := j.shared.Undecoded()
	if raw == nil || token.ID(raw.Token) != other.Current {
		return nil, err
	}
	c := j.in.Config
	c.Discovery.Token.Token, c.Discovery.TLSBootstrapToken = raw.Token, raw.Token
	if c.ControlPlane != nil {
		c.ControlPlane.CertificateKey = raw.CertificateKey
	}
	j.shared, d.Discovery = raw, c.Discovery
	return j.Discovery(ctx, d)
}

// checkShared compares the cluster's CA with the one that only holders of the shared
// secret can have uploaded. A node that has joined trusts the CA already. The task d has found the
// cluster.
func (j *joiner) checkShared(ctx context.Context, d discovery.Task) error {
	s := j.shared
	if s == nil || j.fromFiles || s.CertificateKey == "" || s.CADigest != "" && j.worker() {
		return nil
	}
	conf, err := nodefiles.TrustedKubeconfig(ctx, j.Host, "kubelet.conf")
	if err != nil || conf != nil && !adds(j.found.CA, conf.Cluster.CertificateAuthorityData) {
		return err
	}
	uploaded, err := publish.CheckShared(ctx, j.boot, j.in.Config.Timeouts.KubernetesAPI, s.CertificateKey, j.found.CA, j.Now())
	if err != nil || s.CADigest != "" || !adds(j.found.CA, uploaded) {
		return err
	}
	return j.findAmong(ctx, uploaded, d)
}

// adds reports whether a bundle has a CA that is not among the trusted ones.
func adds(bundle, trusted []byte) bool {
	all, err := certs.ParseCerts(bundle)
	known, err2 := certs.ParseCerts(trusted)
	return err != nil || err2 != nil || slices.ContainsFunc(all, func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(known, certs.SameAuthorityAs(ca))
	})
}

// findAmong finds the cluster again, at a server that belongs to one of the uploaded CAs.
func (j *joiner) findAmong(ctx context.Context, uploaded []byte, d discovery.Task) error {
	trusted, err := certs.ParseCerts(uploaded)
	if err != nil {
		return err
	}
	t := *d.Discovery.Token
	t.Shared = false
	for _, ca := range trusted {
		t.CACertHashes = append(t.CACertHashes, certs.Pin(ca))
	}
	d.Discovery.Token = &t
	if j.found, err = j.Discovery(ctx, &d); err != nil {
		return err
	}
	j.boot = j.Dial(j.found.Connect)
	return nil
}
