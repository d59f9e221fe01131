package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

const toEtcd = "to move the data to etcd, set datastore: {type: etcd} in HighAvailability"

// followDatastore compares the file with a cluster whose data is in SQL. It reports whether that has
// decided the plan.
func (b *builder) followDatastore() bool {
	planes := b.joined(spec.ControlPlane)
	for _, h := range planes {
		f := b.Facts(h)
		// An interrupted migration may have left the API server stopped.
		interrupted := f.Files[nodefiles.KineBeforeMigration] != "" || b.State.Cluster == nil && f.Files[nodefiles.KineSettings] != ""
		if interrupted && b.Spec.WantsEtcd {
			b.migrate(h)
			return true
		}
	}
	if b.State.Cluster == nil || b.State.Cluster.Config.Datastore == nil || b.Spec.Cluster.Datastore != nil {
		return false
	}
	have := b.State.Cluster.Config.Datastore
	switch {
	case b.wantsEtcdHosts():
		b.fail(phases.CodeUnsafe.Fault("the cluster's data is in "+string(have.Type)+", but the file has etcd hosts", nil,
			"first leave them out; "+toEtcd))
	case b.Spec.WantsEtcd && (len(planes) > 1 || len(b.unlistedPlanes(true)) > 0):
		b.fail(phases.CodeUnsafe.Fault("only a single control plane can move its data to etcd", nil,
			"first remove the others with absent: true, and add them again afterwards"))
	case b.Spec.WantsEtcd:
		b.migrate(b.lead)
	case b.Spec.LocalEtcd, !have.Shared() && len(b.Spec.Present(spec.ControlPlane)) > 1:
		b.fail(phases.CodeUnsafe.Fault("the cluster's data is in "+string(have.Type)+", but the file describes a cluster with etcd", nil, toEtcd))
	default:
		b.note("the cluster's data stays in %s, which the file does not say; %s", have.Type, toEtcd)
		return false
	}
	return true
}

func (b *builder) migrate(h spec.Host) {
	b.lead = h
	b.continueAfter("the move of the data to etcd")
	b.Consequences = append(b.Consequences, "the API stops while its data is copied to etcd; the old database stays, but there is no way back to it")
	steps := append(b.install(h), hactl(h, "datastore", "migrate", "--to", "etcd").does(step.Restarts, step.AddsMember, step.NeedsRelease))
	b.add(step.Stage{Name: "migrate", Summary: "move the datastore from SQL to etcd", Pace: step.Serial}, task(h, "the file has datastore: {type: etcd}", steps...))
}
