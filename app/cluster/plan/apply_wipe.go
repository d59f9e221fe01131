package plan

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// beginWipe returns the step that records the removal of a control plane or an etcd host, by which a later run knows
// that the host still has its secrets. It must precede the first step that takes the host out.
func (r *remover) beginWipe(h spec.Host) step.Step {
	r.wiped = append(r.wiped, h.Name)
	s := hactl(h, "node", "wipe", "--begin", h.Name).does(step.WritesFiles).Titled("record the removal")
	if dir := r.Spec.Snapshots.Directory(); dir != snapshot.Dir && len(r.Spec.Snapshots.BucketFlags(dir)) == 0 {
		s = s.With("--snapshot-dir", dir)
	}
	for _, file := range r.Spec.FilesOf(h) {
		if file.From != "" { // hactl itself has added the others
			s = s.With("--spare", file.To)
		}
	}
	return s
}

// hasBegunWipe reports whether an earlier run has recorded the removal of a host.
func (r *remover) hasBegunWipe(h spec.Host) bool {
	leaving := r.Facts(h).Leaving
	return leaving != nil && leaving.Node == h.Name
}

// mayWipeEtcdHost reports whether hactl has set up the member of a host, and its data is the cluster's.
func (r *remover) mayWipeEtcdHost(h spec.Host) bool {
	f := r.Facts(h)
	hasPresentData := f.Etcd.ClusterID != "" && f.Etcd.ClusterID == r.stayingEtcdID()
	isMember := f.Role == nodeinfo.EtcdHost && (r.Known(h) || hasPresentData)
	return !f.Etcd.Service && !f.Etcd.Recovering && (isMember || r.hasBegunWipe(h))
}

var etcdID = regexp.MustCompile(`^[0-9a-f]{1,16}$`)

// stayingEtcdID returns the cluster of the members that stay, "" if none of them has joined yet.
func (r *remover) stayingEtcdID() string {
	for _, h := range r.Present(spec.Etcd, spec.ControlPlane) {
		if f := r.Facts(h); f.Serves() && etcdID.MatchString(f.Etcd.ClusterID) {
			return f.Etcd.ClusterID
		}
	}
	return ""
}

// wipeRemoved deletes the data and the keys of the hosts that this run or an earlier one has removed.
func (r *remover) wipeRemoved() {
	removed := where(r.Answering(spec.ControlPlane, spec.Etcd), func(h spec.Host) bool {
		isOut := h.Absent && r.Facts(h).Role == nodeinfo.None && !r.Known(h)
		return slices.Contains(r.wiped, h.Name) || isOut && r.hasBegunWipe(h)
	})
	if len(removed) == 0 || r.blocked("the deletion of the data and keys on "+report.Names(names(removed), report.Most)) {
		return
	}
	stage := step.Stage{Name: "wipe", Summary: "move snapshots to a host that stays, and delete data and keys", Pace: step.Serial}
	r.add(stage, tasks(removed, "it must no longer control or read the cluster", func(h spec.Host) []step.Step {
		await := action(r.lead, step.AwaitOthers).does(step.Reads).Titled("wait until the others work without " + h.Name)
		return []step.Step{await, r.handOver(h), r.wipe(h)}
	})...)
}

// handOver returns the step that moves a host's last copies. Only a control plane may have another one's keys.
func (r *remover) handOver(h spec.Host) step.Step {
	heirs := where(r.joined(spec.ControlPlane), func(heir spec.Host) bool { return !heir.Absent })
	if h.Role == spec.Etcd {
		heirs = append(r.Present(spec.Etcd), heirs...)
	}
	s := action(h, step.HandOver).does(step.WritesFiles)
	s.Heirs = names(heirs)
	return s.Titled("move snapshots and old keys to " + strings.Join(s.Heirs, " or "))
}

func (r *remover) wipe(h spec.Host) step.Step {
	s := hactl(h, "node", "wipe").does(step.DeletesData).As(step.Wipe)
	if id := r.stayingEtcdID(); id != "" {
		s = s.With("--etcd-cluster", id)
	}
	if created := r.State.Cluster.Created; !created.IsZero() {
		s = s.With("--created", created.UTC().Format(time.RFC3339))
	}
	return s
}

// noteLostDisk says that no step reaches a control plane or an etcd host that is given up.
func (b *builder) noteLostDisk(h spec.Host) {
	if !h.Role.Untrusted() && b.Silent(h) {
		b.caveat("the disk of " + h.Name + " keeps the cluster's data and keys; erase it before anyone else gets it")
	}
}
