// Package joincommand makes the commands that join other nodes. It is the only
// place that reveals the token and the certificate key.
package joincommand

import (
	"cmp"
	"context"
	"path"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is what the phase works from, and where it leaves its result.
type Task struct {
	Program  string // see Commands
	Files    host.Files
	CertDir  string
	Endpoint config.HostPort
	// FixedEndpoint says that Endpoint is the control-plane endpoint: only
	// then can further control planes join.
	FixedEndpoint bool
	// Published returns the control-plane endpoint that the cluster's own
	// configuration names, zero if it names none. It is asked if
	// FixedEndpoint is false; nil means that Endpoint is all there is.
	Published func(ctx context.Context) (config.HostPort, error)
	// Token returns the bootstrap token that nodes may join with: the one
	// that this run made, or one that lives in the cluster.
	Token func(ctx context.Context) (config.Secret, error)
	// CertificateKey opens the uploaded certificates; "" if this run did
	// not upload them.
	CertificateKey config.Secret
	// SharedSecretFile is the file with the shared secret, "" if there is none.
	SharedSecretFile string

	Result Commands
}

// Commands is what the join commands are made of.
type Commands struct {
	// Program is the name of the program that joins, hactl or kubeadm, which take
	// the same arguments; "" is hactl.
	Program        string
	Endpoint       string
	Token          config.Secret
	CAHash         string // "sha256:…"
	CertificateKey config.Secret
	// FixedEndpoint says that Endpoint is the control-plane endpoint.
	FixedEndpoint bool
	// SharedSecretFile takes the place of the token, the hash and the key.
	SharedSecretFile string
	// Prepare says that the commands also prepare their machine.
	Prepare bool
	// OpenFirewall says that this includes its firewall.
	OpenFirewall bool
}

// Phase is phase show-join-command.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "show-join-command",
		Title: "show the join commands for other nodes",
		Flags: []string{"kubeconfig", "cert-dir", "control-plane-endpoint", "skip-token-print", "skip-certificate-key-print", "certificate-key-file", "-dry-run"},
		Reads: []string{path.Join(config.DefaultCertsDir, "ca.crt"), "bootstrap tokens"},
		Apply: apply,
	}
}

func apply(ctx context.Context, t *Task) error {
	hash, err := t.caHash(ctx)
	if err != nil {
		return err
	}
	if err := t.publishedEndpoint(ctx); err != nil {
		return err
	}
	token, err := t.Token(ctx)
	if err != nil {
		return err
	}
	t.Result = Commands{
		Program: t.Program, Endpoint: t.Endpoint.String(), Token: token, CAHash: hash,
		CertificateKey: t.CertificateKey, FixedEndpoint: t.FixedEndpoint, SharedSecretFile: t.SharedSecretFile,
	}
	return nil
}

// publishedEndpoint takes the endpoint from the cluster's configuration if the
// run has none.
func (t *Task) publishedEndpoint(ctx context.Context) error {
	if t.FixedEndpoint || t.Published == nil {
		return nil
	}
	endpoint, err := t.Published(ctx)
	if err != nil {
		return err
	}
	if !endpoint.IsZero() {
		t.Endpoint, t.FixedEndpoint = endpoint, true
	}
	return nil
}

// Worker returns the command that joins a worker.
func (c Commands) Worker() config.Secret {
	join := cmp.Or(c.Program, "hactl") + " join " + c.Endpoint
	if c.SharedSecretFile != "" {
		join += " --shared-secret-file " + c.SharedSecretFile
	} else {
		join += " --token " + c.Token.Reveal() + " --discovery-token-ca-cert-hash " + c.CAHash
	}
	if c.Prepare {
		join += " --prepare"
	}
	if c.OpenFirewall {
		join += " --open-firewall"
	}
	return config.Secret(join)
}

// ControlPlane returns the command that joins a control plane, "" if none can
// join.
func (c Commands) ControlPlane() config.Secret {
	if !c.FixedEndpoint {
		return ""
	}
	command := c.Worker() + " --control-plane"
	if c.CertificateKey != "" && c.SharedSecretFile == "" {
		command += " --certificate-key " + c.CertificateKey
	}
	return command
}

func (t *Task) caHash(ctx context.Context) (string, error) {
	file := path.Join(t.CertDir, "ca.crt")
	data, err := nodefiles.ReadIfExists(ctx, t.Files, file)
	if err == nil && data == nil {
		return "", faults.CodeFailed.Fault(file+" is missing", nil,
			"make it with: hactl init phase certs ca")
	}
	if err != nil {
		return "", err
	}
	list, err := certs.ParseCerts(data)
	if err != nil {
		return "", faults.CodeFailed.Fault(file+" is not a certificate", err)
	}
	return certs.Pin(list[0]), nil
}
