package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/split"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/kubeletunit"
	"github.com/hactl/hactl/phases/shared/report"
)

// RestoredFile names a snapshot on the host that has given up its data for it, until the cluster has passed its
// check. Without it, a repeated run could not tell the restored cluster from the one that it replaces.
const RestoredFile = "/var/lib/hactl/restored-from"

// goBackFix names the flag with which a snapshot replaces data.
const goBackFix = "to save the present data and go back to the snapshot, with an outage of the API, add: --allow-data-loss"

// restoredFrom returns the content of RestoredFile.
func (from Snapshot) restoredFrom() string { return from.SHA256 + "\n" }

// loss says what a snapshot lacks, by the clock of a host.
func (from Snapshot) loss(now time.Time) string {
	if from.head.Time.IsZero() {
		return "everything that was written after the snapshot is lost"
	}
	return fmt.Sprintf("the snapshot is %s old, and everything that was written after %s is lost",
		duration.HumanDuration(max(now.Sub(from.head.Time), 0)), from.head.Time.UTC().Format(time.RFC3339))
}

// goesBack reports whether a snapshot is to replace data that the hosts have.
func (b *builder) goesBack(from Snapshot) bool {
	if from.File == "" || !from.replacesData || b.Spec.Cluster.Datastore != nil {
		return false
	}
	return b.restoredOn(from).Name != "" || !b.hasBegun(from) && len(MembersOf(b.Spec, b.State).sides()) > 0
}

// restoredOn returns the host on which an unfinished run has begun to restore the snapshot, or the zero value.
func (b *builder) restoredOn(from Snapshot) spec.Host {
	for _, h := range b.Present(b.memberRole()) {
		if b.Facts(h).Files[RestoredFile] != digest(from.restoredFrom()) {
			continue
		}
		isUnfinished := func(other spec.Host) bool {
			f := b.Facts(other)
			differs := other.Role == h.Role && f.Etcd.ClusterID != b.Facts(h).Etcd.ClusterID
			return differs || !f.InService() || f.ResumePending || f.Etcd.Recovering || f.Files[UncheckedFile] != ""
		}
		if slices.ContainsFunc(b.Present(spec.ControlPlane, spec.Etcd), isUnfinished) {
			return h
		}
	}
	return spec.Host{}
}

// goBack replaces the data of all members by a snapshot. The restore moves the revisions beyond those that any client
// has seen, and marks the earlier ones as compacted, so that every controller lists its objects again.
func (b *builder) goBack(from Snapshot, unlistedPlanes []string) {
	step.MarkRecovery(&b.Plan, "hactl cluster recover will check this node, after going back to a snapshot.\n")
	if len(unlistedPlanes) > 0 {
		b.fail(phases.CodeUnsafe.Fault("the file does not list "+report.Names(unlistedPlanes, report.Most),
			errors.New("such a control plane would go on with the present data"), "add all control planes to the file"))
	}
	b.checkKubeletsFit(from)
	b.lead = b.restoredOn(from)
	begun := b.lead.Name != ""
	if !begun {
		b.lead = b.restorer()
	}
	if b.refused() {
		return
	}
	own := b.Facts(b.lead)
	restored := begun && own.Etcd.HasData && own.InService() && !own.Etcd.Recovering
	stale := b.usedHosts()
	losing := MembersOf(b.Spec, b.State).sides()
	if begun {
		b.caveat("an earlier run has saved the data from before the restore; see: hactl cluster snapshot list")
		losing = where(losing, func(side split.Side) bool { return !slices.Contains(side.Hosts, b.lead.Name) })
	}
	if restored {
		b.caveat("an earlier run has restored the snapshot, so this one keeps that data, and only does the rest")
		stale = where(stale, func(h spec.Host) bool { return b.Facts(h).Etcd.ClusterID != own.Etcd.ClusterID })
		b.prepareRejoin(stale)
		b.saveSides(losing, from)
		b.stopMembers(stale)
		if b.lead.Role == spec.Etcd && own.ResumePending {
			b.add(step.Stage{Name: "start", Pace: step.Serial}, task(b.lead, "it has restored the snapshot", resumeNode(b.lead)))
		}
	} else {
		b.replaceData(from, losing, begun)
	}
	b.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(b.lead, "the snapshot has the cluster's keys", removeFile(b.lead, snapshotPath)))
	if b.lead.Role == spec.Etcd {
		b.add(step.Stage{Name: "start", Pace: step.Parallel}, tasks(b.joined(spec.ControlPlane), "etcd is back", func(h spec.Host) []step.Step {
			return []step.Step{resumeNode(h)}
		})...)
	}
	// Only a kubelet that starts registers again, if the snapshot lacks its Node.
	b.add(step.Stage{Name: "reconnect", Pace: step.Parallel}, tasks(b.joined(spec.Worker), "it remembers the later data", func(h spec.Host) []step.Step {
		return []step.Step{restartKubelet(h)}
	})...)
	b.rejoin(stale)
	b.caveat("the cluster has the settings, labels and addons of the snapshot; to see how the file differs: hactl cluster plan")
}

// restorer returns the host that restores a snapshot: the one with the endpoint's address, or one that others can join.
func (b *builder) restorer() spec.Host {
	hosts := b.Present(b.memberRole())
	best := where(hosts, func(h spec.Host) bool {
		if f := b.Facts(h); h.Role == spec.Etcd {
			return (f.Etcd.HasData || f.Etcd.Recovering) && damagedData(f) == nil && f.Files[view.EtcdCAKey] != ""
		}
		return h.Address.String() == b.Spec.Cluster.ControlPlaneEndpoint.Host
	})
	if len(hosts) == 0 {
		b.fail(phases.CodeUnsafe.Fault("no host of etcd that stays answers", nil, "bring one back"))
		return spec.Host{}
	}
	return append(best, hosts...)[0]
}

// replaceData adds the stages up to the restore on the lead. Begun says that it has given up its data already.
func (b *builder) replaceData(from Snapshot, losing []split.Side, begun bool) {
	isUsed := func(h spec.Host) bool { return !b.Facts(h).Bare() }
	planes := where(b.Answering(spec.ControlPlane), isUsed)
	b.DataLoss = append(b.DataLoss, from.loss(b.Facts(b.lead).Time))
	b.Consequences = append(b.Consequences, "the API is down until "+b.lead.Name+" has restored the snapshot, and the pods on the workers keep running")
	if b.lead.Role == spec.Etcd {
		b.rehearseInPlace(from)
	} else {
		b.rehearseRestore(from, planes, b.presentCAs())
	}
	if !begun {
		marked := where(b.Answering(b.memberRole()), func(h spec.Host) bool { return b.Facts(h).Files[RestoredFile] != "" })
		b.add(step.Stage{Name: "clean up", Pace: step.Serial}, tasks(marked, "it names an earlier restore", func(h spec.Host) []step.Step {
			return []step.Step{removeFile(h, RestoredFile)}
		})...)
	}
	stale := b.usedHosts()
	b.prepareRejoin(stale)
	b.saveSides(losing, from)
	mark := writeFile(b.lead, RestoredFile, []byte(from.restoredFrom()))
	var steps []step.Step
	switch {
	case b.lead.Role == spec.Etcd:
		b.stopMembers(planes)
		b.stopMembers(stale)
		steps = []step.Step{restoreInPlace(b.lead, from, "--yes").Also(step.RecoversEtcd), mark}
		if b.Facts(b.lead).ResumePending {
			steps = append(steps, resumeNode(b.lead))
		}
	case begun:
		b.stopMembers(stale)
		steps = []step.Step{b.restoreStep(from)}
	default:
		b.stopMembers(planes)
		steps = append(b.resetKeepingKeys(b.lead), mark, b.restoreStep(from))
	}
	if b.lead.Role == spec.ControlPlane {
		b.dropTimers(b.lead)
	}
	b.add(step.Stage{Name: "restore", Summary: "replace all data by the snapshot", Pace: step.Serial}, task(b.lead, "the cluster goes back to the snapshot", steps...))
}

// presentCAs returns the hashes of the CAs that the control planes trust. The workers could not follow an earlier one.
func (b *builder) presentCAs() (hashes []string) {
	for _, h := range b.Answering(spec.ControlPlane) {
		hashes = append(append(hashes, b.Facts(h).CACertHash), b.Facts(h).OtherCACertHashes...)
	}
	return slices.Compact(slices.Sorted(slices.Values(where(hashes, caHash.MatchString))))
}

// restoreInPlace returns hactl recover for the uploaded snapshot in a cluster with etcd hosts, without effects.
func restoreInPlace(h spec.Host, from Snapshot, mode string) step.Step {
	s := hactl(h, "recover", mode, "--force-new-cluster", "--snapshot", snapshotPath).step
	flags, key := HostKey(from)
	return s.With(flags...).Reading(key)
}

// rehearseInPlace has the lead refuse a snapshot of another etcd, and a control plane one that it could not read.
func (b *builder) rehearseInPlace(from Snapshot) {
	planes := b.joined(spec.ControlPlane)
	if len(planes) == 0 {
		b.fail(noControlPlane("no control plane could use the restored etcd"))
		return
	}
	rehearsal := func(h spec.Host) step.Step {
		return restoreInPlace(h, from, "--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	}
	if from.head.KubernetesVersion != "" {
		b.note("%s gets the snapshot until it is restored, and with it the keys of a control plane", b.lead.Name)
	}
	plane := planes[0]
	readable := rehearsal(plane)
	for _, pin := range from.Pins {
		readable = readable.With("--ca-cert-hash", pin)
	}
	if hashes := b.presentCAs(); len(hashes) > 0 && !from.OtherCluster {
		readable = readable.With("--replace-ca", strings.Join(hashes, ","))
	}
	b.add(step.Stage{Name: "check", Pace: step.Serial},
		task(plane, "its API server must be able to read the snapshot", uploadSnapshot(plane, from), readable),
		task(b.lead, "the snapshot must be able to replace the data", uploadSnapshot(b.lead, from), rehearsal(b.lead)))
	b.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(plane, "the snapshot has the cluster's keys", removeFile(plane, snapshotPath)))
}

// checkKubeletsFit refuses a snapshot from before a minor upgrade. A worker's word alone does not count.
func (b *builder) checkKubeletsFit(from Snapshot) {
	saved := from.head.KubernetesVersion
	if !exactVersion.MatchString(saved) {
		return
	}
	for _, h := range b.Present(spec.ControlPlane) {
		kubelet := b.Facts(h).Kubelet.Installed
		if exactVersion.MatchString(kubelet) && !kubeletunit.Fits(kubelet, saved) {
			b.fail(phases.CodeUnsafe.Fault(fmt.Sprintf("the snapshot is of Kubernetes %s, which does not work with the kubelets of %s", saved, kubelet),
				nil, "use a snapshot of "+config.Minor(kubelet), "or rebuild the cluster: hactl help recovery.md all-control-planes-are-lost"))
		}
	}
}
