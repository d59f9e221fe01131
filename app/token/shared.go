package token

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/joincommand"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

// NewSharedSecret returns a random secret that no cluster knows yet.
func NewSharedSecret() config.Secret { return sharedsecret.Generate() }

// sharing is the data of one run of RotateShared.
type sharing struct {
	publish publish.Task
	share   token.Share
}

// RotateShared lets nodes join with a shared secret, and no longer with earlier ones.
// Without a value, it makes one, which only the result has.
func RotateShared(ctx context.Context, a *app.App, access app.Access, in app.SharedSecret, notify func(workflow.Event)) (*token.SharedResult, error) {
	made := config.Secret("")
	if in.Value == "" {
		made = sharedsecret.Generate()
		in.Value = made
	}
	secret, err := in.Derive()
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, access.DryRun)
	defer m.Close()
	if err := m.AwaitAPI(ctx, access, notify); err != nil {
		return nil, err
	}
	info, err := token.Discover(ctx, m.API)
	if err != nil {
		return nil, access.Explain(err)
	}
	if secret, err = app.SecretInUse(ctx, m.API, secret); err != nil {
		return nil, access.Explain(err)
	}
	s := &sharing{}
	if s.publish, err = uploadTask(ctx, m, secret.CertificateKey); err != nil {
		return nil, access.Explain(err)
	}
	if err := publish.HasCA(ctx, m.Host, s.publish.Cluster.CertificatesDir, info.CAs); err != nil {
		return nil, err
	}
	s.share = token.Share{API: m.API, Limit: s.publish.Limit, Token: token.Shared(secret.Token, in.TTL)}
	s.publish.Owner = token.Secret(s.share.Token, m.Now())
	upload := workflow.Lift(publish.CertsPhase(), func(s *sharing) *publish.Task { return &s.publish })
	upload.Observe = nil // so that the same secret gets a new end
	list := []workflow.Phase[sharing]{upload, workflow.Lift(token.SharePhase(), func(s *sharing) *token.Share { return &s.share })}
	if in.TTL == 0 {
		notify(tokenWarning(m, app.EndlessSecret))
	}
	if err := workflow.Run(ctx, list, s, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, access.ExplainPhase(err)
	}
	r := &token.SharedResult{DryRun: m.Report()}
	if r.DryRun == nil {
		r.Secret = made.Reveal()
	}
	if !s.publish.Expires.IsZero() {
		r.Expires = &s.publish.Expires
	}
	return r, nil
}

// ShowShared returns what is derived from the cluster's shared secret.
func ShowShared(ctx context.Context, a *app.App, access app.Access, value config.Secret, notify func(workflow.Event)) (*token.SharedValues, error) {
	secret, err := sharedsecret.Parse(value)
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, access.DryRun)
	defer m.Close()
	if err := m.AwaitAPI(ctx, access, notify); err != nil {
		return nil, err
	}
	info, err := token.Discover(ctx, m.API)
	if err != nil {
		return nil, access.Explain(err)
	}
	if secret, err = app.SecretInUse(ctx, m.API, secret); err != nil {
		return nil, access.Explain(err)
	}
	ca := info.CAs[0]
	c := joincommand.Commands{
		Program: "kubeadm", Endpoint: info.Endpoint.String(), Token: secret.Token, CAHash: certs.Pin(ca), CertificateKey: secret.CertificateKey,
		FixedEndpoint: secret.CertificateKey != "",
	}
	r := &token.SharedValues{
		Token: secret.Token.Reveal(), CertificateKey: secret.CertificateKey.Reveal(), CACertHash: c.CAHash,
		ForWorkers: secret.ForWorkers(ca).Reveal(), Worker: c.Worker().Reveal(), ControlPlane: c.ControlPlane().Reveal(),
	}
	if secret.CertificateKey != "" {
		r.ForServers = secret.ForServers(ca).Reveal()
	}
	return r, access.Explain(r.Look(ctx, m.API, m.Now()))
}
