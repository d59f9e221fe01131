package kubeconfig

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

var (
	// errOtherCA says that a kubeconfig trusts a CA other than the cluster's.
	errOtherCA = errors.New("the file trusts another CA")
	// errNoCredentials says that a kubeconfig cannot log in.
	errNoCredentials = errors.New("the current user has no credentials")
	// errNoKey says that a kubeconfig has no private key.
	errNoKey = errors.New("the current user has no private key")
	// errNoCA says that a kubeconfig lacks a CA.
	errNoCA = errors.New("the current cluster has no certificate authority")
)

// load returns nil without an error if the file does not exist.
func (t *Task) load(ctx context.Context, u user) (*nodefiles.Kubeconfig, error) {
	data, err := t.read(ctx, t.file(u))
	if err != nil || data == nil {
		return nil, err
	}
	f, err := nodefiles.ParseKubeconfig(data)
	if err == nil {
		err = f.Usable()
	}
	if err != nil {
		return nil, t.bad(u, err)
	}
	return &f, nil
}

// loadCA reads the cluster's CA. A file that does not exist leaves nil.
func (t *Task) loadCA(ctx context.Context) (certs.Pair, error) {
	f := keypair.Files{Cert: t.caCert(), Key: t.caKey(), CN: "kubernetes"}
	p, problems := keypair.Load(keypair.From(ctx, t.Host), f)
	if err := problems.Unread(); err != nil {
		return p, err
	}
	if p.Cert == nil && len(problems) == 0 {
		return certs.Pair{}, nil
	}
	if len(problems) == 0 {
		problems = keypair.Authority(p, f, nil, t.now())
	}
	if len(problems) > 0 {
		return p, t.badCA(problems)
	}
	return p, nil
}

// read returns nil without an error for a file that does not exist.
func (t *Task) read(ctx context.Context, name string) ([]byte, error) {
	return keypair.From(ctx, t.Host)(name)
}

// withExternalCA replaces the fix of a fault if only an external CA can sign the
// file, because hactl cannot regenerate it.
func (t *Task) withExternalCA(u user, ca certs.Pair, err error) error {
	var fault *faults.Fault
	if ca.Cert != nil && ca.Key == nil && errors.As(err, &fault) {
		return &faults.Fault{What: fault.What, Why: fault.Why, Fixes: faults.Words(t.externalFixes(u)...)}
	}
	return err
}

// compare returns why an existing file cannot be used.
func (t *Task) compare(ctx context.Context, u user, f *nodefiles.Kubeconfig, ca certs.Pair) error {
	trusted, err := nodefiles.Content(ctx, t.Host, t.Dir, f.Cluster.CertificateAuthorityData, f.Cluster.CertificateAuthority)
	if err != nil {
		return t.bad(u, err)
	}
	if len(trusted) == 0 {
		return t.bad(u, errNoCA)
	}
	if !trusts(trusted, ca) {
		return t.foreign(u)
	}
	if want := u.server(t); f.Cluster.Server != want && !slices.Contains(t.Earlier, f.Cluster.Server) {
		workflow.Warn(ctx, fmt.Sprintf("%s uses the server %s, not %s; hactl does not change it", t.file(u), f.Cluster.Server, want))
	}
	// After the kubelet has rotated its certificate, the file only names it, and
	// the kubelet maintains it.
	if u.perNode && f.User.ClientCertificate != "" && len(f.User.ClientCertificateData) == 0 {
		return nil
	}
	return t.compareUser(ctx, u, f, ca)
}

// trusts says whether the first certificate, as in kubeadm v1.37, is one of those in
// the cluster's CA file.
func trusts(data []byte, ca certs.Pair) bool {
	list, err := certs.ParseCerts(data)
	return err == nil && slices.ContainsFunc(append([]*x509.Certificate{ca.Cert}, ca.Chain...), certs.SameAuthorityAs(list[0]))
}

func (t *Task) compareUser(ctx context.Context, u user, f *nodefiles.Kubeconfig, ca certs.Pair) error {
	pair, problems := keypair.OfUser(ctx, t.Host, t.Dir, f.User)
	switch {
	case len(problems) > 0:
		return t.bad(u, problems[0])
	case pair.Cert == nil && otherCredentials(f.User):
		return nil // chosen by a person; only the API server can judge them
	case pair.Cert == nil:
		return t.bad(u, errNoCredentials)
	case pair.Key == nil:
		return t.bad(u, errNoKey)
	}
	if problems := keypair.Issued(pair, keypair.UserFiles(), append([]*x509.Certificate{ca.Cert}, ca.Chain...), u.leaf(t), t.now()); len(problems) > 0 {
		return t.bad(u, problems)
	}
	return nil
}

func otherCredentials(a *api.AuthInfo) bool {
	return a.Token != "" || a.TokenFile != "" || a.Username != "" || a.Exec != nil || a.AuthProvider != nil
}

func (t *Task) regenerate(u user) string {
	return fmt.Sprintf("remove %s and run again: hactl makes a new one", t.file(u))
}

func (t *Task) bad(u user, why error) error {
	return &faults.Fault{
		What: fmt.Sprintf("%s cannot be used", t.file(u)), Why: why, Fixes: faults.Words(t.regenerate(u)),
	}
}

func (t *Task) foreign(u user) error {
	return &faults.Fault{
		What: fmt.Sprintf("%s belongs to another cluster", t.file(u)),
		Why:  fmt.Errorf("%w than the one in %s", errOtherCA, t.caCert()),
		Fixes: faults.Words(
			fmt.Sprintf("if this node is still part of that cluster, put its CA back into %s and %s", t.caCert(), t.caKey()),
			"if not, "+t.regenerate(u),
		),
	}
}

func (t *Task) badCA(problems keypair.Problems) error {
	return &faults.Fault{
		What: fmt.Sprintf("%s cannot be used", problems[0].File), Why: problems[0].Err,
		Fixes: faults.Words(problems[:1].Fixes(fmt.Sprintf("put the cluster's CA into %s and %s", t.caCert(), t.caKey()))...),
	}
}

func (t *Task) missingCA(u user, command string) error {
	return &faults.Fault{
		What:  fmt.Sprintf("%s is missing, which %s needs", t.caCert(), t.file(u)),
		Fixes: faults.Words("make it: " + command),
	}
}

func (t *Task) lostCA(u user) error {
	return &faults.Fault{
		What: fmt.Sprintf("%s exists, but the CA it belongs to does not: %s", t.file(u), t.caCert()),
		Fixes: faults.Words(
			fmt.Sprintf("put %s and %s back, for instance from a backup", t.caCert(), t.caKey()),
			"or, for a new cluster, "+t.regenerate(u),
		),
	}
}

// externalCA lists all files for which an external CA must sign.
func (t *Task) externalCA(list ...user) error {
	var missing []string
	for _, u := range list {
		missing = append(missing, t.file(u))
	}
	what := "%s is missing, and hactl cannot make it"
	if len(missing) > 1 {
		what = "kubeconfig files are missing, and hactl cannot make them: %s"
	}
	return &faults.Fault{
		What: fmt.Sprintf(what, strings.Join(missing, ", ")),
		Why:  fmt.Errorf("%s does not exist, so the CA is external: %w", t.caKey(), certs.ErrExternalCA),
		Fixes: faults.Words(
			"make them with private keys, and the signing requests: hactl certs generate-csr",
			fmt.Sprintf("sign each NAME.conf.csr with the external CA and put the certificate and %s into NAME.conf", t.caCert()),
			"or put the CA's key there: "+t.caKey(),
		),
	}
}

// externalFixes returns how to repair a file whose certificate an external CA signs.
func (t *Task) externalFixes(u user) []string {
	return []string{
		fmt.Sprintf("put into %s a certificate that the external CA signs for the user %q, its key, and the CA itself, %s",
			t.file(u), u.commonName(t), t.caCert()),
		"for a signing request for the existing key: hactl certs generate-csr",
	}
}
