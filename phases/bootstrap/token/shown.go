package token

import (
	"cmp"
	"context"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// Shown is a token as results show it; in JSON it has the fields of
// kubeadm's (output.kubeadm.k8s.io/v1alpha3).
type Shown struct {
	Token       string     `json:"token"`
	Description string     `json:"description,omitempty"`
	Expires     *time.Time `json:"expires,omitempty"` // nil means never
	Usages      []string   `json:"usages,omitempty"`
	Groups      []string   `json:"groups,omitempty"`
	JoinCommand string     `json:"joinCommand,omitempty"`
}

// Show reveals the token: it is what the user asked for.
func Show(t config.Token) Shown {
	s := Shown{Token: t.Value.Reveal(), Description: t.Description, Usages: t.Usages, Groups: t.Groups}
	if !t.Expires.IsZero() {
		s.Expires = &t.Expires
	}
	return s
}

// Created are the tokens that a run made.
type Created struct {
	Shown
	// Further are those that a configuration file asks for beside the first.
	Further []Shown `json:"further,omitempty"`
	// CACertHash is the value of --discovery-token-ca-cert-hash; it comes with a join command.
	CACertHash string `json:"caCertHash,omitempty"`
	// CertificateKey opens the certificates that this run uploaded.
	CertificateKey string `json:"certificateKey,omitempty"`
	// CertificatesExpire is when they are deleted.
	CertificatesExpire *time.Time     `json:"uploadedCertificatesExpire,omitempty"`
	DryRun             *report.DryRun `json:"dryRun,omitempty"`
}

// HasCredential is true of a dry run too, whose JSON has the token and the certificate key that the user gave.
func (*Created) HasCredential() bool { return true }

// Text writes for each token its join command, or else the token.
func (r *Created) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	for _, t := range append([]Shown{r.Shown}, r.Further...) {
		p.Line("%s", cmp.Or(t.JoinCommand, t.Token))
	}
	return p.Err
}

// Deleted are the IDs of a deletion.
type Deleted struct {
	Deleted  []string       `json:"deleted"`
	NotFound []string       `json:"notFound"`
	DryRun   *report.DryRun `json:"dryRun,omitempty"`
}

// Text writes a line for each, in kubeadm's words.
func (r *Deleted) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	for _, id := range r.Deleted {
		p.Line("bootstrap token %q deleted", id)
	}
	return p.Err
}

// Listed are the tokens of a cluster.
type Listed struct {
	Tokens []Shown `json:"tokens"`

	now time.Time
}

// NewList returns the tokens of the cluster, and what is wrong with Secrets
// that are not tokens though they should be.
func NewList(ctx context.Context, api kube.API, now time.Time) (l *Listed, malformed []error, err error) {
	tokens, malformed, err := listTokens(ctx, api)
	if err != nil {
		return nil, nil, err
	}
	l = &Listed{Tokens: []Shown{}, now: now}
	for _, t := range tokens {
		l.Tokens = append(l.Tokens, Show(t))
	}
	return l, malformed, nil
}

// HasCredential reports whether the list has a token.
func (l *Listed) HasCredential() bool { return len(l.Tokens) > 0 }

// Objects returns each token as an object of kubeadm's output API.
func (l *Listed) Objects() []any {
	var objects []any
	for _, t := range l.Tokens {
		objects = append(objects, struct {
			Kind       string `json:"kind"`
			APIVersion string `json:"apiVersion"`
			Shown
		}{"BootstrapToken", "output.kubeadm.k8s.io/v1alpha3", t})
	}
	return objects
}

// Text writes kubeadm's table (v1.37, cmd/token.go), and nothing for an empty
// list.
func (l *Listed) Text(w io.Writer) error {
	if len(l.Tokens) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(w, 10, 4, 3, ' ', 0)
	p := report.To(table)
	p.Line("TOKEN\tTTL\tEXPIRES\tUSAGES\tDESCRIPTION\tEXTRA GROUPS")
	for _, t := range l.Tokens {
		ttl, expires := "<forever>", "<never>"
		if t.Expires != nil {
			ttl, expires = "<expired>", t.Expires.Format(time.RFC3339)
			if left := t.Expires.Sub(l.now); left > 0 {
				ttl = duration.ShortHumanDuration(left)
			}
		}
		p.Line("%s\t%s\t%s\t%s\t%s\t%s", t.Token, ttl, expires,
			cmp.Or(strings.Join(t.Usages, ","), "<none>"),
			cmp.Or(t.Description, "<none>"),
			cmp.Or(strings.Join(t.Groups, ","), "<none>"))
	}
	if p.Err != nil {
		return p.Err
	}
	return table.Flush()
}
