package kubeconfig

import (
	"context"
	"crypto/x509"
	"time"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// Person is an additional user of the cluster.
type Person struct {
	// Name is the common name of the certificate, Organizations are the groups.
	Name          string
	Organizations []string
	// Token, if not empty, is used instead of a certificate.
	Token config.Secret
}

// ForPerson returns a kubeconfig for p and when its certificate expires, zero with a
// token. It writes nothing to the machine. The certificate does not outlive the CA.
// Endpoint, ClusterName, CertDir, Algorithm and Validity of the task are used.
func ForPerson(ctx context.Context, t *Task, p Person) (data []byte, until time.Time, err error) {
	ca, err := t.loadCA(ctx)
	if err != nil {
		return nil, until, err
	}
	auth := &api.AuthInfo{Token: p.Token.Reveal()}
	switch {
	case ca.Cert == nil:
		return nil, until, &faults.Fault{
			What:  t.caCert() + " is not on this machine",
			Fixes: faults.Words("run on a control-plane node", "or name the directory in the configuration: --config FILE, certificatesDir"),
		}
	case p.Token == "" && ca.Key == nil:
		return nil, until, &faults.Fault{
			What:  t.caKey() + " is not on this machine, so hactl cannot make a certificate",
			Why:   certs.ErrExternalCA,
			Fixes: faults.Words("let the external CA sign a client certificate for the user", "or give the user a token: --token"),
		}
	case p.Token == "":
		leaf := certs.Leaf{
			CommonName: p.Name, Organizations: p.Organizations, Validity: t.Validity,
			Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if auth, until, err = t.issue(ctx, ca, leaf, t.Algorithm); err != nil {
			return nil, until, err
		}
	}
	data, err = t.document(ctx, p.Name, t.Endpoint, ca, auth)
	return data, until, err
}
