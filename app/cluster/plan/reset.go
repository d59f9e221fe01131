package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/health"
)

// resetter plans hactl cluster reset.
type resetter struct{ *builder }

// Reset returns the plan that destroys the cluster.
func Reset(s *spec.Spec, state *view.State, o Options) (*step.Plan, error) {
	return build(s, state, o, view.Destroy, func(b *builder) {
		r := &resetter{b}
		r.plan()
	})
}

func (r *resetter) plan() {
	const reason = "the cluster is given up"
	r.checkOneEtcd()
	r.skipSilent()
	r.noteCNIFiles(r.Answering(spec.ControlPlane, spec.Worker))
	r.noteAttachedVolumes()
	r.add(step.Stage{Name: "reset workers", Pace: step.Parallel},
		tasks(r.Answering(spec.Worker), reason, r.reset)...)
	planes := step.Stage{Name: "reset control planes", Pace: step.Parallel}
	if r.leavesPlanes() {
		planes.Pace = step.Serial
	}
	r.add(planes, tasks(r.Answering(spec.ControlPlane), reason, r.reset)...)
	r.add(step.Stage{Name: "retire", Pace: step.Parallel},
		tasks(r.Answering(spec.Etcd, spec.LoadBalancer), reason, r.stopServer)...)
	r.noteKept()
}

func (r *resetter) reset(h spec.Host) []step.Step {
	if f := r.Facts(h); f.Bare() && f.CACertHash == "" && f.EtcdCACertHash == "" {
		return nil
	}
	undo := resetNode(h, "--force")
	if h.Role == spec.ControlPlane && !r.leavesPlanes() { // all members end together, so none is left to remove another
		undo = undo.With("--skip-phases=" + member.RemovePhase().Name)
	}
	return append([]step.Step{undo}, r.dropEtcdCredentials(h)...)
}

// leavesPlanes reports whether the cluster may have control planes that the file does not list. Those keep their quorum
// only if the others leave etcd in turn.
func (r *resetter) leavesPlanes() bool {
	if slices.ContainsFunc(r.unlisted(), func(name string) bool { return r.Nodes[name].ControlPlane() }) {
		return true
	}
	if !r.Stacked() {
		return false
	}
	if r.State.Cluster == nil || len(r.State.Cluster.Status.Etcd.Members) == 0 {
		return true
	}
	return slices.ContainsFunc(r.State.Cluster.Status.Etcd.Members, func(m health.Member) bool {
		_, isListed := r.HostOfMember(m)
		return !isListed
	})
}

// noteKept says where the data and the keys of the cluster stay.
func (r *resetter) noteKept() {
	if len(r.Stages) == 0 {
		return
	}
	data := "control planes keep etcd's data in " + oldStackedData
	switch store := r.Spec.Cluster.Datastore; {
	case store != nil && store.Type == config.SQLite:
		data = "the control plane keeps the data in " + nodefiles.SQLiteDir + "/backup-*"
	case store != nil:
		data = "the database server keeps the data"
	case len(r.Answering(spec.Etcd)) > 0:
		data = "etcd hosts keep their data in " + oldMember
	case !r.Stacked():
		data = "the external etcd keeps the data"
	}
	r.caveat(data + ";\nsnapshots and copies of keys stay in /var/lib/hactl and /etc/kubernetes/tmp; " +
		"to list them, on a host: hactl node wipe --dry-run")
}

// noteAttachedVolumes warns before a reset, which ends the pods of a storage system together with their clients.
func (r *resetter) noteAttachedVolumes() {
	using := where(r.Spec.Hosts, func(h spec.Host) bool { return r.Nodes[h.Name].Volumes > 0 })
	if len(using) > 0 {
		r.note("%s have volumes attached; if the cluster serves these itself, as with Rook, first delete the pods that use them, or those hosts will need a reboot",
			report.Names(names(using), report.Most))
	}
}
