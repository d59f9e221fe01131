package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

// chooseDatastore is choose for a cluster whose data is in SQL. The node refuses a database that is not empty.
func (r *recoverer) chooseDatastore() {
	works := r.State.Cluster != nil && !isRestoring(&r.Facts(r.lead).Facts)
	planes := where(r.joined(spec.ControlPlane), func(h spec.Host) bool { return !isRestoring(&r.Facts(h).Facts) })
	restored := where(planes, r.usesRestoredDatabase)
	awaitsCheck := r.awaitsCheck(r.from) && !r.from.replacesData
	hasBegun := awaitsCheck || r.unfinished != nil && (r.from.File == "" || r.hasSameSnapshot())
	switch {
	case hasBegun && len(restored) > 0 && (works || r.unfinished != nil):
		if !works {
			r.setLead(restored[0])
		}
		r.caveat(onlyTheRest)
		r.kind = history.LostDatabase
		r.continues = r.unfinished != nil
	case r.etcd.hasOutlivedDatabase(r.unfinished) && r.from.File == "":
		r.keepDatabase(planes)
	case r.etcd.hasOutlivedDatabase(r.unfinished):
		r.refuseReturnedPlanes(planes)
	case works && r.from.File != "":
		r.fail(faults.CodeUnsafe.Fault("the cluster works, and hactl restores a snapshot only into an empty database", nil,
			"to go back, first save the present data: hactl cluster snapshot save",
			"then follow these steps: hactl help datastores.md back-up-and-restore"))
	case works:
		r.fail(faults.CodeUnsafe.Fault("the cluster works, so there is nothing to recover", nil,
			"to add or replace hosts: hactl cluster apply"))
	case r.from.File == "" && r.unfinished != nil:
		r.fail(r.etcd.Refusal())
	case r.from.File == "":
		r.fail(faults.CodeUsage.Fault(fmt.Sprintf("a cluster with %s is recovered only from a snapshot", r.Spec.Cluster.Datastore.Type), nil,
			"if the database still has the data: "+diagnosis.RepairCommand, "otherwise "+nameSnapshot))
	default:
		for _, h := range planes {
			r.refusals.Add(h.Name, faults.CodeUnsafe.Fault("it is still a control plane",
				errors.New("its database may have newer data than the snapshot"), "if so: "+diagnosis.RepairCommand,
				"if that data is lost, first run there: "+advice.On(h.Name, "hactl reset --force")))
		}
		r.chooseSnapshot(history.LostDatabase, nil)
	}
}

// usesRestoredDatabase reports whether a control plane has joined since a restore began. None had before: those that
// answered would have been refused, and the others were not told of it.
func (r *recoverer) usesRestoredDatabase(h spec.Host) bool {
	if run := r.unfinished; run != nil && !run.Began.IsZero() {
		return slices.Contains(run.Hosts, h.Name)
	}
	return r.Facts(h).Files[state.UncheckedFile] != ""
}

// keepDatabase ends a restore that old control planes have made needless.
func (r *recoverer) keepDatabase(returned []spec.Host) {
	if !slices.Contains(names(returned), r.lead.Name) {
		r.setLead(returned[0])
	}
	r.kind = history.EndOfSplit
	r.stale = where(r.Answering(spec.ControlPlane), func(h spec.Host) bool { return isHalfMade(&r.Facts(h).Facts) })
	r.caveat("the snapshot is not restored; the cluster goes on with the data that its database has")
}

func (r *recoverer) refuseReturnedPlanes(returned []spec.Host) {
	why := errors.New("the database of " + report.Names(names(returned), report.Most) + " may have newer data than the snapshot")
	r.fail(faults.CodeUnsafe.Fault("the snapshot has not been restored, and old control planes have returned", why).With(
		r.etcd.finish(r.unfinished), faults.Say("to restore it all the same: hactl help datastores.md back-up-and-restore")))
}
