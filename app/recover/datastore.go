package recover

import (
	"cmp"
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/datastore/migration"
	"github.com/hactl/hactl/phases/etcd/recovery"
)

// chooseDatastore gives the saved cluster etcd, unless the input names the kind of database that it had.
func (s *savedCluster) chooseDatastore(cluster *config.Cluster, in RestoreInput) error {
	kind, had := config.DatastoreType(cmp.Or(in.Datastore, string(config.EtcdStore))), cluster.Datastore
	s.dumped = had != nil
	switch {
	case kind == config.EtcdStore && in.DatastoreEndpoint == "":
		if s.dumped {
			cluster.Datastore, cluster.Etcd = nil, config.Etcd{}
		}
	case had == nil || had.Type != kind:
		return faults.CodeUsage.Fault("the snapshot cannot be restored into this "+textfile.Foreign(string(kind)), nil,
			"choose the type of datastore that its cluster had, or etcd without an endpoint")
	default:
		had.Endpoint = cmp.Or(in.DatastoreEndpoint, had.Endpoint)
	}
	return nil
}

// intoDatabase changes the phases of a restore for a database behind kine.
func intoDatabase(list []workflow.Phase[Restoring]) []workflow.Phase[Restoring] {
	list = slices.DeleteFunc(list, func(p workflow.Phase[Restoring]) bool { return p.Name == recovery.RestorePhase().Name })
	kine := slices.IndexFunc(list, func(p workflow.Phase[Restoring]) bool { return p.Name == datastore.Phase().Name })
	return slices.Insert(list, kine+1, workflow.Lift(recovery.LoadPhase(), func(r *Restoring) *recovery.Snapshot { return &r.data }))
}

// untilLoaded returns the phases of a restore up to the one that writes the database.
func untilLoaded(list []workflow.Phase[Restoring]) ([]workflow.Phase[Restoring], error) {
	load := slices.IndexFunc(list, func(p workflow.Phase[Restoring]) bool { return p.Name == recovery.LoadPhase().Name })
	if load < 0 {
		return nil, faults.CodeUsage.Fault("--load-only is for a restore into an SQL datastore", nil, "leave it out")
	}
	return list[:load+1], nil
}

// load writes the saved keys through this node's kine.
func (s *savedCluster) load(ctx context.Context, m *app.Machine, kine *config.ExternalEtcd) error {
	store, hangUp, err := m.DialDatastore(ctx, m.Host, app.Credentials(kine), kine.Endpoints)
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	t := &migration.Load{Each: s.content.Each, To: store, Host: m.Host}
	return app.WithoutPhase(workflow.Run(ctx, migration.LoadPhases(), t, workflow.Options{Now: m.Now}))
}
