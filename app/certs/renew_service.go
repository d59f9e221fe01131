package certs

import (
	"context"
	"crypto/x509"
	"path"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/certs/renewal"
)

// locateEtcdService points etcd's items to the files of a service on this control plane, if there is
// one. They keep their subjects and names.
func locateEtcdService(ctx context.Context, files host.Files, t *renewal.Task) {
	s := etcdservice.Find(ctx, files)
	if s == nil || s.Authority().Cert == "" {
		return
	}
	found := map[string]keypair.Files{}
	for name, f := range s.Leaves() {
		found[strings.ReplaceAll(name, "/", "-")] = f
	}
	if client := t.Running.EtcdClient; path.Dir(client.Cert) == path.Dir(s.Authority().Cert) && client.Cert != s.Flag("cert-file") {
		found["apiserver-etcd-client"] = client
	}
	for i := range t.Items {
		if it := &t.Items[i]; found[it.Name].Cert != "" {
			it.File, it.Key, it.CA, it.KeepsNames = found[it.Name].Cert, found[it.Name].Key, s.Authority(), true
			it.Want = certs.Leaf{CommonName: it.Want.CommonName, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
			delete(t.External, it.Name)
		}
	}
}
