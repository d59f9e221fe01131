// Package token has the use cases of hactl token.
package token

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/joincommand"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// JoinKind is who a join command is for.
type JoinKind int

// The kinds.
const (
	NoJoin JoinKind = iota
	WorkerJoin
	// ControlPlaneJoin is with certificates that are uploaded already.
	ControlPlaneJoin
	// UploadedJoin uploads the certificates for it.
	UploadedJoin
)

// Input is what Create needs from its caller.
type Input struct {
	app.Access
	// Tokens have no defaults set; those without a value get one.
	Tokens []config.Token
	Join   JoinKind
	// CertificateKey opens the uploaded certificates (ControlPlaneJoin), or
	// seals them (UploadedJoin); there "" means a new one.
	CertificateKey config.Secret
	// Ignore names the checks that refuse nothing, or is "all".
	Ignore []string
}

// creation is the data of one run of Create.
type creation struct {
	token   token.Creation
	publish publish.Task
	info    token.Info
}

// Create adds bootstrap tokens to the cluster.
func Create(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*token.Created, error) {
	if err := in.validate(); err != nil {
		return nil, err
	}
	if a.Program != "kubeadm" {
		if err := preflight.Require(ctx, in.Ignore, token.Secrecy(in.Tokens)); err != nil {
			return nil, err
		}
	}
	m := app.NewMachine(a.Ports, in.DryRun)
	defer m.Close()
	if err := m.AwaitAPI(ctx, in.Access, notify); err != nil {
		return nil, err
	}
	s := &creation{token: token.Creation{API: m.API, Now: m.Now, Tokens: in.Tokens}}
	if err := prepareJoin(ctx, m, in, s, notify); err != nil {
		return nil, in.Explain(err)
	}
	list := []workflow.Phase[creation]{workflow.Lift(token.CreatePhase(), func(s *creation) *token.Creation { return &s.token })}
	if in.Join == UploadedJoin {
		upload := workflow.Lift(publish.CertsPhase(), func(s *creation) *publish.Task { return &s.publish })
		list = slices.Insert(list, 0, upload)
	} else {
		all := notify // there is one thing to do, and its result shows it
		notify = func(e workflow.Event) {
			if e.Kind == workflow.Warning {
				all(e)
			}
		}
	}
	if err := workflow.Run(ctx, list, s, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, in.ExplainPhase(err)
	}
	return tokenResult(m, in, s), nil
}

// validate checks the tokens before any request to the cluster.
func (in *Input) validate() error {
	var problems []config.Problem
	for _, t := range in.Tokens {
		problems = append(problems, config.ValidateToken(t)...)
	}
	if len(problems) > 0 {
		return &config.InvalidError{Problems: problems}
	}
	if in.Join == NoJoin {
		return nil
	}
	for _, t := range in.Tokens {
		if !slices.Contains(t.Usages, "signing") || !slices.Contains(t.Usages, "authentication") {
			return faults.CodeUsage.Fault("a node cannot join with a token that lacks one of the usages signing and authentication", nil,
				"leave out --usages, or leave out the join command")
		}
	}
	return nil
}

// Delete removes the tokens with these IDs; whole tokens select
// their IDs. The result is valid also after an error.
func Delete(ctx context.Context, a *app.App, access app.Access, typed []config.Secret, notify func(workflow.Event)) (*token.Deleted, error) {
	ids, err := token.ParseIDs(typed)
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, access.DryRun)
	defer m.Close()
	if err := m.AwaitAPI(ctx, access, notify); err != nil {
		return nil, err
	}
	r, err := token.Delete(ctx, m.API, ids)
	r.DryRun = m.Report()
	return r, access.Explain(err)
}

// List lists the bootstrap tokens of the cluster, by ID.
func List(ctx context.Context, a *app.App, access app.Access, notify func(workflow.Event)) (*token.Listed, error) {
	m := app.NewMachine(a.Ports, access.DryRun)
	defer m.Close()
	if err := m.AwaitAPI(ctx, access, notify); err != nil {
		return nil, err
	}
	l, malformed, err := token.NewList(ctx, m.API, m.Now())
	for _, bad := range malformed {
		notify(tokenWarning(m, bad.Error()))
	}
	return l, access.Explain(err)
}

// tokenResult reveals the tokens: the user asked to make and show them.
func tokenResult(m *app.Machine, in Input, s *creation) *token.Created {
	r := &token.Created{DryRun: m.Report()}
	if in.Join != NoJoin {
		r.CACertHash = certs.Pin(s.info.CAs[0])
	}
	if in.Join == UploadedJoin {
		r.CertificateKey = s.publish.Key.Reveal()
		r.CertificatesExpire = &s.publish.Expires
	}
	for i, t := range s.token.Tokens {
		shown := token.Show(t)
		shown.JoinCommand = s.command(m.Program, in, t.Value).Reveal()
		if i == 0 {
			r.Shown = shown
		} else {
			r.Further = append(r.Further, shown)
		}
	}
	return r
}

// prepareJoin reads from the cluster what join commands consist of, before
// anything is changed.
func prepareJoin(ctx context.Context, m *app.Machine, in Input, s *creation, notify func(workflow.Event)) error {
	if in.Join == NoJoin {
		return nil
	}
	var err error
	if s.info, err = token.Discover(ctx, m.API); err != nil {
		return err
	}
	for _, t := range in.Tokens {
		if !slices.Contains(t.Groups, config.NodeGroup) {
			notify(tokenWarning(m, "the token is not of group "+config.NodeGroup+": a node can join with it only if you gave its groups the rights"))
		}
	}
	if in.Join == WorkerJoin {
		return nil
	}
	if s.publish, err = uploadTask(ctx, m, in.CertificateKey); err != nil {
		return err
	}
	cluster := s.publish.Cluster
	if cluster.ControlPlaneEndpoint.IsZero() {
		return faults.CodeUsage.Fault("the cluster has no control-plane endpoint, so no further control plane can join it", errors.New("controlPlaneEndpoint in ConfigMap kube-system/kubeadm-config is not set"),
			"for a cluster of several control planes: hactl init --control-plane-endpoint lb.example.com:6443")
	}
	if in.Join == UploadedJoin {
		return publish.HasCA(ctx, m.Host, cluster.CertificatesDir, s.info.CAs)
	}
	return checkKey(ctx, m, in, notify)
}

// uploadTask makes the task that uploads the certificates of a running cluster.
func uploadTask(ctx context.Context, m *app.Machine, key config.Secret) (publish.Task, error) {
	var limits config.Timeouts // these commands have no timeouts of their own
	limits.Default()
	cluster, err := publish.FetchCluster(ctx, m.API)
	if err == nil { // with another datastore, its files are uploaded, too
		err = publish.FetchOwn(ctx, m.API, limits.KubernetesAPI, cluster)
	}
	return publish.Task{API: m.API, Host: m.Host, Cluster: cluster, Key: key, Upload: true, Limit: limits.KubernetesAPI, Now: m.Now}, err
}

// checkKey warns of a certificate key that opens nothing: the command is
// still what the user asked for.
func checkKey(ctx context.Context, m *app.Machine, in Input, notify func(workflow.Event)) error {
	err := publish.CheckKey(ctx, m.API, in.CertificateKey, m.Now())
	var unusable *faults.Fault
	if errors.As(err, &unusable) && unusable.Exit != faults.CodeUsage {
		notify(tokenWarning(m, unusable.What+", so no control plane can join with this command; upload them with: hactl init phase upload-certs --upload-certs --certificate-key-file FILE, or let hactl token create --control-plane do both"))
		return nil
	}
	return err
}

func tokenWarning(m *app.Machine, reason string) workflow.Event {
	return workflow.Event{Phase: "token", Kind: workflow.Warning, At: m.Now(), Reason: reason}
}

func (s *creation) command(program string, in Input, value config.Secret) config.Secret {
	if in.Join == NoJoin {
		return ""
	}
	c := joincommand.Commands{Program: program, Endpoint: s.info.Endpoint.String(), Token: value, CAHash: certs.Pin(s.info.CAs[0])}
	if in.Join == WorkerJoin {
		return c.Worker()
	}
	c.CertificateKey, c.FixedEndpoint = s.publish.Key, true
	return c.ControlPlane()
}

// NewCertificateKey makes a key for uploaded certificates: 64 hexadecimal
// digits.
func NewCertificateKey() config.Secret { return config.Secret(certs.NewCertificateKey()) }

// New makes a bootstrap token that no cluster knows yet.
func New() (config.Secret, error) { return token.Generate() }
