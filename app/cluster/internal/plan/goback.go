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
func (r *recoverer) goesBack(from Snapshot) bool {
	if from.File == "" || !from.replacesData || r.Spec.Cluster.Datastore != nil {
		return false
	}
	return r.restoredOn(from).Name != "" || !r.hasBegun(from) && len(MembersOf(r.Spec, r.State).sides()) > 0
}

// restoredOn returns the host on which an unfinished run has begun to restore the snapshot, or the zero value.
func (r *recoverer) restoredOn(from Snapshot) spec.Host {
	for _, h := range r.Present(r.memberRole()) {
		if r.Facts(h).Files[RestoredFile] != digest(from.restoredFrom()) {
			continue
		}
		isUnfinished := func(other spec.Host) bool {
			f := r.Facts(other)
			differs := other.Role == h.Role && f.Etcd.ClusterID != r.Facts(h).Etcd.ClusterID
			return differs || !f.InService() || f.ResumePending || f.Etcd.Recovering || f.Files[UncheckedFile] != ""
		}
		if slices.ContainsFunc(r.Present(spec.ControlPlane, spec.Etcd), isUnfinished) {
			return h
		}
	}
	return spec.Host{}
}

// goBack replaces the data of all members by a snapshot. The restore moves the revisions beyond those that any client
// has seen, and marks the earlier ones as compacted, so that every controller lists its objects again.
func (r *recoverer) goBack(from Snapshot, unlistedPlanes []string) {
	step.MarkRecovery(&r.Plan, "hactl cluster recover will check this node, after going back to a snapshot.\n")
	if len(unlistedPlanes) > 0 {
		r.fail(phases.CodeUnsafe.Fault("the file does not list "+report.Names(unlistedPlanes, report.Most),
			errors.New("such a control plane would go on with the present data"), "add all control planes to the file"))
	}
	r.checkKubeletsFit(from)
	r.lead = r.restoredOn(from)
	begun := r.lead.Name != ""
	if !begun {
		r.lead = r.restorer()
	}
	if r.refused() {
		return
	}
	own := r.Facts(r.lead)
	restored := begun && own.Etcd.HasData && own.InService() && !own.Etcd.Recovering
	stale := r.usedHosts()
	losing := MembersOf(r.Spec, r.State).sides()
	if begun {
		r.caveat("an earlier run has saved the data from before the restore; see: hactl cluster snapshot list")
		losing = where(losing, func(side split.Side) bool { return !slices.Contains(side.Hosts, r.lead.Name) })
	}
	if restored {
		r.caveat("an earlier run has restored the snapshot, so this one keeps that data, and only does the rest")
		stale = where(stale, func(h spec.Host) bool { return r.Facts(h).Etcd.ClusterID != own.Etcd.ClusterID })
		r.prepareRejoin(stale)
		r.saveSides(losing, from)
		r.stopMembers(stale)
		if r.lead.Role == spec.Etcd && own.ResumePending {
			r.add(step.Stage{Name: "start", Pace: step.Serial}, task(r.lead, "it has restored the snapshot", resumeNode(r.lead)))
		}
	} else {
		r.replaceData(from, losing, begun)
	}
	r.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(r.lead, "the snapshot has the cluster's keys", removeFile(r.lead, snapshotPath)))
	if r.lead.Role == spec.Etcd {
		r.add(step.Stage{Name: "start", Pace: step.Parallel}, tasks(r.joined(spec.ControlPlane), "etcd is back", func(h spec.Host) []step.Step {
			return []step.Step{resumeNode(h)}
		})...)
	}
	// Only a kubelet that starts registers again, if the snapshot lacks its Node.
	r.add(step.Stage{Name: "reconnect", Pace: step.Parallel}, tasks(r.joined(spec.Worker), "it remembers the later data", func(h spec.Host) []step.Step {
		return []step.Step{restartKubelet(h)}
	})...)
	r.rejoin(stale)
	r.caveat("the cluster has the settings, labels and addons of the snapshot; to see how the file differs: hactl cluster plan")
}

// restorer returns the host that restores a snapshot: the one with the endpoint's address, or one that others can join.
func (r *recoverer) restorer() spec.Host {
	hosts := r.Present(r.memberRole())
	best := where(hosts, func(h spec.Host) bool {
		if f := r.Facts(h); h.Role == spec.Etcd {
			return (f.Etcd.HasData || f.Etcd.Recovering) && damagedData(f) == nil && f.Files[view.EtcdCAKey] != ""
		}
		return h.Address.String() == r.Spec.Cluster.ControlPlaneEndpoint.Host
	})
	if len(hosts) == 0 {
		r.fail(phases.CodeUnsafe.Fault("no host of etcd that stays answers", nil, "bring one back"))
		return spec.Host{}
	}
	return append(best, hosts...)[0]
}

// replaceData adds the stages up to the restore on the lead. Begun says that it has given up its data already.
func (r *recoverer) replaceData(from Snapshot, losing []split.Side, begun bool) {
	isUsed := func(h spec.Host) bool { return !r.Facts(h).Bare() }
	planes := where(r.Answering(spec.ControlPlane), isUsed)
	r.DataLoss = append(r.DataLoss, from.loss(r.Facts(r.lead).Time))
	r.Consequences = append(r.Consequences, "the API is down until "+r.lead.Name+" has restored the snapshot, and the pods on the workers keep running")
	if r.lead.Role == spec.Etcd {
		r.rehearseInPlace(from)
	} else {
		r.rehearseRestore(from, planes, r.presentCAs())
	}
	if !begun {
		marked := where(r.Answering(r.memberRole()), func(h spec.Host) bool { return r.Facts(h).Files[RestoredFile] != "" })
		r.add(step.Stage{Name: "clean up", Pace: step.Serial}, tasks(marked, "it names an earlier restore", func(h spec.Host) []step.Step {
			return []step.Step{removeFile(h, RestoredFile)}
		})...)
	}
	stale := r.usedHosts()
	r.prepareRejoin(stale)
	r.saveSides(losing, from)
	mark := writeFile(r.lead, RestoredFile, []byte(from.restoredFrom()))
	var steps []step.Step
	switch {
	case r.lead.Role == spec.Etcd:
		r.stopMembers(planes)
		r.stopMembers(stale)
		steps = []step.Step{restoreInPlace(r.lead, from, "--yes").Also(step.RecoversEtcd), mark}
		if r.Facts(r.lead).ResumePending {
			steps = append(steps, resumeNode(r.lead))
		}
	case begun:
		r.stopMembers(stale)
		steps = []step.Step{r.restoreStep(from)}
	default:
		r.stopMembers(planes)
		steps = append(r.resetKeepingKeys(r.lead), mark, r.restoreStep(from))
	}
	if r.lead.Role == spec.ControlPlane {
		r.dropTimers(r.lead)
	}
	r.add(step.Stage{Name: "restore", Summary: "replace all data by the snapshot", Pace: step.Serial}, task(r.lead, "the cluster goes back to the snapshot", steps...))
}

// presentCAs returns the hashes of the CAs that the control planes trust. The workers could not follow an earlier one.
func (r *recoverer) presentCAs() (hashes []string) {
	for _, h := range r.Answering(spec.ControlPlane) {
		hashes = append(append(hashes, r.Facts(h).CACertHash), r.Facts(h).OtherCACertHashes...)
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
func (r *recoverer) rehearseInPlace(from Snapshot) {
	planes := r.joined(spec.ControlPlane)
	if len(planes) == 0 {
		r.fail(noControlPlane("no control plane could use the restored etcd"))
		return
	}
	rehearsal := func(h spec.Host) step.Step {
		return restoreInPlace(h, from, "--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	}
	if from.head.KubernetesVersion != "" {
		r.note("%s gets the snapshot until it is restored, and with it the keys of a control plane", r.lead.Name)
	}
	plane := planes[0]
	readable := rehearsal(plane)
	for _, pin := range from.Pins {
		readable = readable.With("--ca-cert-hash", pin)
	}
	if hashes := r.presentCAs(); len(hashes) > 0 && !from.OtherCluster {
		readable = readable.With("--replace-ca", strings.Join(hashes, ","))
	}
	r.add(step.Stage{Name: "check", Pace: step.Serial},
		task(plane, "its API server must be able to read the snapshot", uploadSnapshot(plane, from), readable),
		task(r.lead, "the snapshot must be able to replace the data", uploadSnapshot(r.lead, from), rehearsal(r.lead)))
	r.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(plane, "the snapshot has the cluster's keys", removeFile(plane, snapshotPath)))
}

// checkKubeletsFit refuses a snapshot from before a minor upgrade. A worker's word alone does not count.
func (r *recoverer) checkKubeletsFit(from Snapshot) {
	saved := from.head.KubernetesVersion
	if !exactVersion.MatchString(saved) {
		return
	}
	for _, h := range r.Present(spec.ControlPlane) {
		kubelet := r.Facts(h).Kubelet.Installed
		if exactVersion.MatchString(kubelet) && !kubeletunit.Fits(kubelet, saved) {
			r.fail(phases.CodeUnsafe.Fault(fmt.Sprintf("the snapshot is of Kubernetes %s, which does not work with the kubelets of %s", saved, kubelet),
				nil, "use a snapshot of "+config.Minor(kubelet), "or rebuild the cluster: hactl help recovery.md all-control-planes-are-lost"))
		}
	}
}
