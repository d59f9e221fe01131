package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
)

// Place is a file on a host.
type Place struct{ Host, Path string }

// copySnapshot returns the step that gives a host the stored snapshot of a recovery.
func (r *recoverer) copySnapshot(from Place, to spec.Host, path string) step.Step {
	s := action(to, step.Upload).does(step.WritesFiles)
	s.SourceHost = from.Host
	s.Source = from.Path
	s.SHA256 = r.from.SHA256
	s.Path = path
	return s
}

// sendSnapshot returns the step that puts the snapshot where hactl recover reads it.
func (r *recoverer) sendSnapshot(h spec.Host) step.Step {
	if r.from.Stored != nil {
		return r.copySnapshot(*r.from.Stored, h, snapshotPath).Titled("get " + r.from.File + " from " + r.from.Stored.Host)
	}
	upload := action(h, step.Upload).does(step.WritesFiles)
	upload.Source = r.from.File
	upload.Path = snapshotPath
	return upload
}

// checkStored names the stored snapshot that the plan restores, and refuses one that an unfinished recovery has lost.
func (r *recoverer) checkStored() {
	if r.from.Stored == nil || r.rebuild != fromSnapshot {
		return
	}
	if r.from.Stored.Host != "" {
		r.caveat("the data comes from " + r.from.File + ", which " + r.from.Stored.Host + " has supplied")
		return
	}
	fault := faults.CodeUnsafe.Fault("no host that answers has "+r.from.File+", which the unfinished recovery restores", nil,
		"bring back the host that has it, and run the same command again",
		"or name a copy of it, or another snapshot, in --snapshot; to see the stored ones: hactl cluster snapshot list")
	if r.kind == history.GoingBack && r.etcd.oldMajority(r.unfinished) != nil {
		fault.With(r.etcd.withLost(rollBackCommand, nil).Under(rollBackText))
	}
	r.fail(fault)
}

// holdStored keeps a stored snapshot out of the reach of pruning until the recovery has ended. It follows the
// rehearsal, so that a refused snapshot does not take the place of the one that an unfinished recovery needs.
func (r *recoverer) holdStored() {
	if r.from.Stored == nil || r.rebuild != fromSnapshot {
		return
	}
	const reason = "a repeated run needs the same snapshot"
	hold := func(h spec.Host, path string) step.Step {
		return r.copySnapshot(Place{Host: h.Name, Path: path}, h, history.HeldSnapshot).Titled("hold the snapshot")
	}
	keeper := r.HostNamed(r.from.Stored.Host)
	var list []step.Task
	// An etcd host does not keep the keys of the control planes.
	leadHolds := r.lead.Role == spec.ControlPlane || r.lead.Name == keeper.Name
	if leadHolds {
		list = append(list, task(r.lead, reason, hold(r.lead, snapshotPath)))
	}
	if keeper.Name != r.lead.Name {
		second := hold(keeper, r.from.Stored.Path)
		second.Optional = leadHolds
		list = append(list, task(keeper, reason, second))
	}
	r.add(step.Stage{Name: "record", Pace: step.Parallel}, list...)
}
