package plan

import (
	"errors"
	"fmt"

	"github.com/hactl/hactl/app/cluster/internal/advice"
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

// restoreDatastore is Recover for a cluster whose data is in SQL. The node refuses a database that is not empty.
func (r *recoverer) restoreDatastore(from Snapshot) {
	store, begun := r.Spec.Cluster.Datastore, r.hasBegun(from)
	switch {
	case r.State.Cluster != nil && !begun && from.File != "":
		r.fail(phases.CodeUnsafe.Fault("the cluster works, and hactl restores a snapshot only into an empty database", nil,
			"to go back, first save the present data: hactl cluster snapshot save",
			"then follow these steps: hactl help datastores.md back-up-and-restore"))
	case r.State.Cluster != nil && !begun:
		r.fail(phases.CodeUnsafe.Fault("the cluster works, so there is nothing to recover", nil, "to add or replace hosts: hactl cluster apply"))
	case from.File == "":
		r.fail(phases.CodeUsage.Fault(fmt.Sprintf("a cluster with %s is recovered only from a snapshot", store.Type), nil,
			"if the database still has the data: "+RepairCommand, "otherwise name one: --snapshot FILE"))
	case r.State.Cluster != nil:
		r.finishRecovery(nil, from)
	default:
		for _, h := range r.joined(spec.ControlPlane) {
			r.refusals.Add(h.Name, phases.CodeUnsafe.Fault("it is still a control plane",
				errors.New("its database may have newer data than the snapshot"), "if so: "+RepairCommand,
				"if that data is lost, first run there: "+advice.On(h.Name, "hactl reset --force")))
		}
		r.restore(from, nil)
	}
	// A database begins its revisions again, and a watch from a later one would stay silent.
	r.reconnectWorkers(step.Parallel, "it remembers the lost database")
	r.caveat("controllers outside kube-system may miss changes until they restart, because the revisions have begun again")
}

// reconnectWorkers restarts the kubelets and the controllers in kube-system, where no revision tells them to list their objects again.
func (r *recoverer) reconnectWorkers(pace step.Pace, reason string) {
	r.add(step.Stage{Name: "reconnect", Pace: pace}, tasks(r.joined(spec.Worker), reason, func(h spec.Host) []step.Step {
		return []step.Step{restartKubelet(h), restartContainers(h, "io.kubernetes.pod.namespace=kube-system")}
	})...)
}

func restartKubelet(h spec.Host) step.Step {
	return command(h, "systemctl", "restart", "kubelet").does(step.RestartsServices)
}
