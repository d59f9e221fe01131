package app

import (
	"context"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// NoEtcd is the fault for a command about etcd on a node that has another datastore, nil on
// all others.
func (m *Machine) NoEtcd(ctx context.Context) error {
	kind, err := nodefiles.Datastore(ctx, m.Host)
	if err != nil || kind == "" {
		return err
	}
	return faults.CodeUsage.Fault("this cluster keeps its data in "+string(kind)+", not in etcd", nil,
		"to save the data: hactl datastore dump FILE", "to move it to etcd: hactl datastore migrate --to etcd")
}

// DatastoreOf returns the datastore that this node's API server uses, nil without an API server.
func DatastoreOf(ctx context.Context, files host.Files) *config.ExternalEtcd {
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return nil
	}
	flag := func(name string) string {
		value, _ := staticpod.Flag(pod, name)
		return value
	}
	return &config.ExternalEtcd{
		Endpoints: strings.Split(flag("etcd-servers"), ","),
		CAFile:    flag("etcd-cafile"), CertFile: flag("etcd-certfile"), KeyFile: flag("etcd-keyfile"),
	}
}
