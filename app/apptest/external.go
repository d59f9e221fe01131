package apptest

import (
	"context"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// ExternalInit runs init on an etcd that others run.
func (w *World) ExternalInit(s etcd.Store, change func(*bootstrap.InitInput)) error {
	in := Input()
	in.Config.Cluster.Etcd.External = &config.ExternalEtcd{
		Endpoints: []string{"https://10.0.0.31:2379"},
		CAFile:    "/srv/etcd/ca.crt", CertFile: "/srv/etcd/client.crt", KeyFile: "/srv/etcd/client.key",
	}
	if change != nil {
		change(&in)
	}
	p := w.Ports()
	p.DialStore = func(context.Context, host.Files, *config.ExternalEtcd) (etcd.Store, func() error, error) {
		return s, func() error { return nil }, nil
	}
	_, err := bootstrap.Init(w.T.Context(), &app.App{Ports: p}, in, func(string) {}, func(workflow.Event) {})
	return err
}

// NewEtcdUser is a machine with the files of an external etcd.
func NewEtcdUser(t *testing.T) *World {
	w := NewWorld(t)
	for _, name := range []string{"ca.crt", "client.crt", "client.key"} {
		w.File("/srv/etcd/"+name, "not read here", 0o600)
	}
	return w
}

// ExternalCA is a CA whose key is not on the machine.
type ExternalCA struct {
	*certs.Authority
	PEM string
}

func NewAuthority(t *testing.T, now time.Time, name string) ExternalCA {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		t.Fatal(err)
	}
	a, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: name}, key, now)
	if err != nil {
		t.Fatal(err)
	}
	return ExternalCA{a, string(certs.EncodeCert(a.Cert))}
}
