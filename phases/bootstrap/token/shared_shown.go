package token

import (
	"context"
	"io"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// SharedResult is the result of token rotate.
type SharedResult struct {
	Secret  string         `json:"sharedSecret,omitempty"` // if hactl made it
	Expires *time.Time     `json:"expires,omitempty"`      // nil means never
	DryRun  *report.DryRun `json:"dryRun,omitempty"`
}

// HasCredential reports whether the result has a new secret.
func (r *SharedResult) HasCredential() bool { return r.Secret != "" }

// Text writes a new secret alone, so that it can go into a file.
func (r *SharedResult) Text(w io.Writer) error {
	p := report.To(w)
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
	case r.Secret != "":
		p.Line("%s", r.Secret)
	default:
		p.Line("Nodes can join with the shared secret %s.", until(r.Expires))
	}
	return p.Err
}

func until(end *time.Time) string {
	if end == nil {
		return "without end"
	}
	return "until " + end.Local().Format(time.DateTime+" MST")
}

// SharedValues are what is derived from a shared secret. All of them are secrets but
// the hash.
type SharedValues struct {
	Token          string `json:"token"`
	CertificateKey string `json:"certificateKey,omitempty"`
	CACertHash     string `json:"caCertHash"`
	// ForServers is the secret with the hash of the CA, ForWorkers the one with which
	// only workers can join.
	ForServers string `json:"sharedSecret,omitempty"`
	ForWorkers string `json:"workerSecret"`
	// Worker and ControlPlane are kubeadm's commands.
	Worker       string `json:"workerCommand"`
	ControlPlane string `json:"controlPlaneCommand,omitempty"`
	// Accepted says that nodes can join now, until Expires; nil means without end.
	Accepted bool       `json:"accepted"`
	Expires  *time.Time `json:"expires,omitempty"`
}

// HasCredential says that the values are secrets.
func (*SharedValues) HasCredential() bool { return true }

// Look asks the cluster whether nodes can join with the values.
func (v *SharedValues) Look(ctx context.Context, api kube.API, now time.Time) error {
	s := tokenSecret(ID(config.Secret(v.Token)))
	err := api.Get(ctx, s)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	t, err := Parse(s)
	v.Accepted = err == nil && t.Value.Reveal() == v.Token && (t.Expires.IsZero() || t.Expires.After(now))
	if v.Accepted {
		v.Expires = Show(t).Expires
	}
	return nil
}

// Text writes the values for people.
func (v *SharedValues) Text(w io.Writer) error {
	p := report.To(w)
	if v.Accepted {
		p.Line("Nodes can join with these values %s.", until(v.Expires))
	} else {
		p.Line("Nodes cannot join with these values: the cluster has no such token, or it has expired.")
	}
	p.Line("")
	p.Line("token            %s", v.Token)
	if v.CertificateKey != "" {
		p.Line("certificate key  %s", v.CertificateKey)
	}
	p.Line("")
	if v.ForServers != "" {
		p.Line("The shared secret with the hash of the CA:")
		p.Line("  %s", v.ForServers)
	}
	p.Line("A secret with which only workers can join:")
	p.Line("  %s", v.ForWorkers)
	p.Line("")
	p.Line("Join with kubeadm:")
	p.Line("  %s", v.Worker)
	if v.ControlPlane != "" {
		p.Line("  %s", v.ControlPlane)
	}
	return p.Err
}
