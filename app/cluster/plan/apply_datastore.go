package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/state"
)

const toEtcd = "to move the data to etcd, set datastore: {type: etcd} in HighAvailability"

// followDatastore compares the file with a cluster whose data is in SQL. It reports whether that has
// decided the plan.
func (a *applier) followDatastore() bool {
	planes := a.joined(spec.ControlPlane)
	for _, h := range planes {
		f := a.Facts(h)
		// An interrupted migration may have left the API server stopped.
		interrupted := f.Files[state.KineBeforeMigration] != "" ||
			a.State.Cluster == nil && f.Files[nodefiles.KineSettings] != ""
		if interrupted && a.Spec.WantsEtcd {
			a.migrate(h)
			return true
		}
	}
	if a.State.Cluster == nil || a.State.Cluster.Config.Datastore == nil || a.Spec.Cluster.Datastore != nil {
		return false
	}
	have := a.State.Cluster.Config.Datastore
	switch {
	case a.wantsEtcdHosts():
		a.fail(faults.CodeUnsafe.Fault("the cluster's data is in "+string(have.Type)+", but the file has etcd hosts", nil,
			"first leave them out; "+toEtcd))
	case a.Spec.WantsEtcd && (len(planes) > 1 || len(a.unlistedPlanes(true)) > 0):
		a.fail(faults.CodeUnsafe.Fault("only a single control plane can move its data to etcd", nil,
			"first remove the others with absent: true, and add them again afterwards"))
	case a.Spec.WantsEtcd:
		a.migrate(a.lead)
	case a.Spec.LocalEtcd, !have.Shared() && len(a.Spec.Present(spec.ControlPlane)) > 1:
		a.fail(faults.CodeUnsafe.Fault("the cluster's data is in "+string(have.Type)+", but the file describes a cluster with etcd",
			nil, toEtcd))
	default:
		a.note("the cluster's data stays in %s, which the file does not say; %s", have.Type, toEtcd)
		return false
	}
	return true
}

func (a *applier) migrate(h spec.Host) {
	a.setLead(h)
	a.continueAfter("the move of the data to etcd")
	a.Consequences = append(a.Consequences, "the API stops while its data is copied to etcd; the old database stays, but there is no way back to it")
	migrate := hactl(h, "datastore", "migrate", "--to", "etcd").does(step.Restarts, step.AddsMember, step.NeedsRelease)
	steps := append(a.install(h), migrate)
	a.add(step.Stage{Name: "migrate", Summary: "move the datastore from SQL to etcd", Pace: step.Serial},
		task(h, "the file has datastore: {type: etcd}", steps...))
}
