package reset

import (
	"context"
	"path"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/node/reset"
	"github.com/hactl/hactl/phases/node/wipe"
)

// others are the control planes that go on without this one.
type others struct {
	// servers are the URLs of their API servers, and ready is one of those, nil if none is ready.
	servers []string
	ready   kube.API
}

// withWipe adds the phases that delete the data and the keys of a control plane, if it leaves a cluster that goes on.
// They cannot run alone, and so are not among Phases.
func (r *resetter) withWipe(ctx context.Context, list []workflow.Phase[Resetting], s *Resetting) ([]workflow.Phase[Resetting], error) {
	isPlane := staticpods.ServerURL(ctx, r.Host) != ""
	isWorker := !isPlane && nodefiles.Any(ctx, r.Host, nodefiles.Conf("kubelet.conf")) && s.member.DataDir == ""
	s.wipe = wipe.Task{Host: r.Host, Record: r.describe(ctx, s), Dial: r.Ports.DialAPI}
	s.listsKept = !r.in.AsKubeadm && !isWorker
	isPart := len(r.in.Only) > 0 || slices.Contains(r.in.Skip, reset.Phase().Name)
	if isPart {
		return list, nil
	}
	rescue := r.unfinishedRescue(ctx)
	endsRemoval := r.in.Config.Force || rescue != nil && !r.in.KeepData
	if endsRemoval && nodefiles.Any(ctx, r.Host, state.RemovalFile) || wipe.IsStale(ctx, r.Host) {
		list = slices.Insert(list, 1, wipePhase(wipe.AbandonPhase()))
	}
	isToKeep := r.in.Config.Force || r.in.KeepData || r.in.AsKubeadm
	if isToKeep || s.cloneOf != "" {
		return list, nil
	}
	if rescue != nil {
		s.whyKept = rescue.What()
		return list, nil
	}
	earlier, err := wipe.Read(ctx, r.Host)
	switch {
	case len(r.others.servers) > 0:
		if err := r.addOthers(ctx, s.wipe.Record); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	case earlier != nil && len(earlier.Servers) > 0:
		s.wipe.Record = earlier
	case earlier != nil && !isPlane:
		s.whyKept = "hactl cluster apply has begun this removal, and finishes it"
		return list, nil
	case isPlane:
		s.whyKept = "no other control plane was found"
		return list, nil
	default:
		return list, nil
	}
	s.cleanup.Doomed = s.wipe.Record.Doomed(ctx, r.Host)
	s.cleanup.Wipes = true
	// The record follows the last phase that may refuse, and precedes the first one that deletes what it describes.
	removal := slices.IndexFunc(list, func(p workflow.Phase[Resetting]) bool { return p.Name == member.RemovePhase().Name })
	list = slices.Insert(list, removal+1, wipePhase(wipe.BeginPhase()))
	return append(list, wipePhase(wipe.AwaitPhase()), wipePhase(wipe.Phase())), nil
}

const unrecorded = "the disk has not taken the record of this removal"

// wipePhase skips a phase on a clone, which only the removal of the member may recognize, and without a record.
func wipePhase(p workflow.Phase[wipe.Task]) workflow.Phase[Resetting] {
	lifted := workflow.Lift(p, func(s *Resetting) *wipe.Task { return &s.wipe })
	lifted.Skip = func(s *Resetting) string {
		if s.cloneOf != "" {
			return "this machine is a clone"
		}
		if s.wipe.IsUnrecorded {
			return unrecorded
		}
		return ""
	}
	return lifted
}

// unfinishedRescue returns an operation during which this host's data may be the one that counts, or nil.
func (r *resetter) unfinishedRescue(ctx context.Context) *state.Pending {
	pending := state.Unfinished(ctx, r.Host, r.in.Config.CertificatesDir)
	return pending.Of(state.ClusterRecovery, state.Restore, state.Recovery, state.Replacement, state.Migration)
}

func (r *resetter) describe(ctx context.Context, s *Resetting) *wipe.Record {
	record := &wipe.Record{Node: s.cleanup.NodeName, Role: nodeinfo.ControlPlane, Foreign: usercopy.Credentials(ctx, r.Host)}
	record.Dirs = state.Dirs{Certs: r.in.Config.CertificatesDir, Data: s.member.DataDir}
	record.AddSnapshotDirs(autosnapshot.Directory(ctx, r.Host))
	if earlier, _ := wipe.Read(ctx, r.Host); earlier != nil { // an interrupted run may have removed the timer
		record.AddSnapshotDirs(earlier.SnapshotDirs...)
	}
	wipe.Describe(ctx, r.Host, record)
	return record
}

// addOthers adds how to reach the other control planes, and which data they go on with.
func (r *resetter) addOthers(ctx context.Context, record *wipe.Record) (err error) {
	record.Servers = r.others.servers
	for _, file := range app.Kubeconfigs(r.in.Kubeconfig, app.AdminKubeconfigs) {
		if record.Kubeconfig, err = nodefiles.ReadIfExists(ctx, r.Host, file); err != nil || record.Kubeconfig != nil {
			break
		}
	}
	// What stays unknown only keeps keys, and data that was moved aside earlier.
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	first := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}
	if r.others.ready != nil && r.others.ready.Get(ctx, first) == nil {
		record.Cluster.Created = first.CreationTimestamp.Time
	}
	if r.others.ready != nil {
		record.Revision = wipe.Revision(ctx, r.others.ready)
		record.KeysInUse = wipe.SharedKeys(ctx, r.Host, r.others.ready)
	}
	hasOldData := len(state.Holding(ctx, r.Host, state.OldData, record.Dirs)) > 0
	if record.Cluster.EtcdID == "" && hasOldData {
		record.Cluster.EtcdID = r.externalEtcdID(ctx)
	}
	return err
}

// externalEtcdID returns "" unless this node uses an external etcd that answers.
func (r *resetter) externalEtcdID(ctx context.Context) string {
	external := health.LocalEtcd(ctx, r.Host).External
	if external == nil {
		return ""
	}
	cluster, hangUp, err := r.DialExternalEtcd(ctx, r.Host, external)
	if err != nil {
		return ""
	}
	defer func() { _ = hangUp() }()
	answer, err := cluster.Health(ctx)
	if err != nil {
		return ""
	}
	return strconv.FormatUint(answer.ClusterID, 16)
}

// addWiped says what a reset has deleted and kept, and takes both out of what it has left alone.
func (r *resetter) addWiped(ctx context.Context, result *Result, s *Resetting) {
	if !s.listsKept {
		return
	}
	result.Deleted = s.wipe.Deleted
	result.Kept = s.wipe.Record.Kept(ctx, r.Host)
	result.whyKept = s.whyKept
	if s.wipe.IsUnrecorded {
		result.whyKept = unrecorded
	}
	if slices.Contains(result.Deleted, result.EtcdBackup) {
		result.EtcdBackup = ""
	}
	if len(result.Deleted) == 0 {
		return
	}
	result.LeftAlone = slices.DeleteFunc(result.LeftAlone, func(l reset.Left) bool {
		if !path.IsAbs(l.What) {
			return false
		}
		info, err := r.Host.Stat(ctx, l.What)
		isEmptied := info.Mode.IsDir() && len(info.Names) == 0
		return err != nil || isEmptied
	})
}

func (r *Result) printWiped(p *report.Printer) {
	if r.DryRun != nil {
		return
	}
	if len(r.Deleted) > 0 {
		p.Line("")
		p.Line("The other control planes work, so these copies of the cluster's data and keys are deleted:")
		for _, name := range r.Deleted {
			p.Line("  %s", textfile.Foreign(name))
		}
	}
	if r.whyKept != "" && len(r.Kept) > 0 {
		p.Line("")
		p.Line("No data or backup is deleted: %s.", r.whyKept)
	}
	isNamed := func(k nodeinfo.Kept) bool { return k.Path == r.EtcdBackup || k.Path == r.SQLiteBackup }
	further := slices.DeleteFunc(slices.Clone(r.Kept), isNamed)
	if len(further) == 0 {
		return
	}
	p.Line("")
	p.Line("This machine keeps data or keys. Before you give it away, save what you need, and delete:")
	for _, k := range further {
		p.Line("  %s: %s", textfile.Foreign(k.Path), k.Content)
	}
}
