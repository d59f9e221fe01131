package publish

import (
	"crypto/x509"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/templates"
)

// authorities returns the CAs among the shared files, by their keys in the Secret.
func authorities() []keypair.Files {
	return []keypair.Files{
		{Cert: "ca.crt", Key: "ca.key", CN: "kubernetes"},
		{Cert: "front-proxy-ca.crt", Key: "front-proxy-ca.key", CN: "front-proxy-ca"},
		{Cert: "etcd-ca.crt", Key: "etcd-ca.key", CN: "etcd-ca"},
	}
}

// verify returns a fault that wraps errTampered unless the files are complete, belong
// together, and belong to the cluster.
func (t *Task) verify(files map[string][]byte) error {
	for _, f := range templates.SharedFiles(t.Cluster) {
		data, exists := files[f.Key]
		switch {
		case f.Path == "":
		case !exists:
			return tampered("%s is missing", f.Key)
		case len(data) == 0 && !strings.HasSuffix(f.Key, "ca.key"):
			return tampered("%s is empty", f.Key)
		case len(data) > 0 && !f.Text && len(certs.Blocks(data)) == 0:
			return tampered("%s is not PEM", f.Key)
		}
	}
	read := func(name string) ([]byte, error) {
		if data := files[name]; len(data) > 0 {
			return data, nil
		}
		return nil, nil // the key of an external CA
	}
	problems := t.authorities(read)
	_, account := keypair.LoadAccount(read, "sa.key", "sa.pub")
	problems = slices.Concat(problems, account, t.externalClient(read))
	if len(problems) > 0 {
		return tampered("%w", problems[0])
	}
	return t.trusted(files["ca.crt"])
}

func (t *Task) authorities(read keypair.Read) (problems keypair.Problems) {
	for _, f := range authorities() {
		if t.Cluster.ForeignEtcd() != nil && f.CN == "etcd-ca" {
			continue
		}
		pair, found := keypair.Load(read, f)
		if len(found) == 0 {
			found = keypair.Authority(pair, f, authorities(), t.Now())
		}
		problems = append(problems, found...)
	}
	return problems
}

// externalClient judges the client certificate for an external etcd.
func (t *Task) externalClient(read keypair.Read) keypair.Problems {
	e := t.Cluster.ForeignEtcd()
	if e == nil {
		return nil
	}
	var ca, client keypair.Files
	if e.CAFile != "" {
		ca.Cert = "external-etcd-ca.crt"
	}
	if e.CertFile != "" && e.KeyFile != "" {
		client = keypair.Files{Cert: "external-etcd.crt", Key: "external-etcd.key"}
	}
	issuer, problems := keypair.Load(read, ca)
	pair, found := keypair.Load(read, client)
	if problems = append(problems, found...); len(problems) > 0 || pair.Cert == nil {
		return problems
	}
	var cas []*x509.Certificate
	if issuer.Cert != nil {
		cas = append([]*x509.Certificate{issuer.Cert}, issuer.Chain...)
	}
	want := certs.Leaf{CommonName: pair.Cert.Subject.CommonName, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	return keypair.Issued(pair, client, cas, want, t.Now())
}

// trusted compares the cluster's CA with those that discovery found.
func (t *Task) trusted(data []byte) error {
	if len(t.CA) == 0 {
		return nil
	}
	ca, err := certs.ParseCerts(data)
	if err != nil {
		return tampered("ca.crt: %w", err)
	}
	found, err := certs.ParseCerts(t.CA)
	if err != nil {
		return tampered("the CA to compare with: %w", err)
	}
	if !slices.ContainsFunc(found, certs.SameAuthorityAs(ca[0])) {
		return tampered("ca.crt has the hash %s, but the cluster's CA %s", certs.Pin(ca[0]), certs.Pin(found[0]))
	}
	return nil
}
