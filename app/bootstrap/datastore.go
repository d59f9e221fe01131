package bootstrap

import (
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/datastore"
)

// datastoreTask is for a control plane, whose data may be elsewhere than in etcd.
func datastoreTask(ctx context.Context, m *app.Machine, c *config.Init, joining bool) datastore.Task {
	cl := &c.Cluster
	if cl.Datastore != nil {
		m.PasswordFile = cl.Datastore.PasswordFile
	}
	return datastore.Task{
		Host: m.Host, Datastore: cl.Datastore, CertDir: cl.CertificatesDir, Program: nodefiles.Program(ctx, m.Host, datastore.Program, m.Programs),
		Store: func(ctx context.Context) (etcd.Store, func() error, error) {
			return m.DialStore(ctx, m.Host, cl.Etcd.External)
		},
		Connect: m.DialTCP, Listen: m.Listen, Joining: joining, Limit: c.Timeouts.Etcd, Now: m.Now, Imagined: m.Files != nil,
	}
}

// keepDatastore takes the datastore that this node has already: the data would stay there. It
// returns a warning for each setting that is ignored.
func keepDatastore(ctx context.Context, m *app.Machine, c *config.Cluster) ([]string, error) {
	kind, err := nodefiles.Datastore(ctx, m.Host)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	r := m.Record
	if r == nil || r.Use != nodefiles.UseInit || kind == "" && (r.EtcdDataDir == "" || !nodefiles.Any(ctx, m.Host, nodefiles.WAL(r.EtcdDataDir))) {
		return nil, nil
	}
	return datastore.Keep(m.Record, c), nil
}
