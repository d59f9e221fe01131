package plan

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/state"
)

// chooseSnapshot brings the cluster back from a snapshot where no usable data is left.
func (r *recoverer) chooseSnapshot(kind history.RecoveryKind, survivors []spec.Host) {
	planes := r.Present(spec.ControlPlane)
	hasBegun := func(h spec.Host) bool { return isRestoring(&r.Facts(h).Facts) }
	lead := append(where(planes, hasBegun), planes...)[0]
	for _, h := range survivors {
		f := r.Facts(h)
		if damagedData(f) == nil && (h.Name != lead.Name || f.Joined() && !f.Etcd.Recovering) {
			r.refuse(h, "it has data of etcd, which may be newer than the snapshot",
				"leave out --snapshot, or first run there: "+advice.On(h.Name, "hactl reset --force"), "or, "+goBackFix)
		}
	}
	r.rebuildOn(lead, kind, fromSnapshot, "no control plane has data")
}

// hasSameSnapshot reports whether this command and the unfinished recovery have the same snapshot, or both have none.
func (r *recoverer) hasSameSnapshot() bool {
	run := r.unfinished
	switch {
	case run == nil:
		return false
	case !run.Began.IsZero() || r.from.File == "":
		return run.Snapshot == r.from.SHA256
	case run.Kind == history.GoingBack:
		lead := r.etcd.Facts[run.Lead]
		return lead != nil && lead.Files[RestoredFile] == digest(r.from.SHA256+"\n")
	}
	return r.awaitsCheck(r.from)
}

// resetsLead reports whether the lead must become empty for the snapshot.
func (r *recoverer) resetsLead() bool {
	f := r.Facts(r.lead)
	isEmpty := f.Bare() && !f.ResumePending && !isHalfMade(&f.Facts)
	return r.rebuild == fromSnapshot && r.lead.Role == spec.ControlPlane && !isEmpty && !r.resumesRestore()
}

// resumesRestore reports whether the lead has begun to restore this very snapshot. Clients may have written to that data.
func (r *recoverer) resumesRestore() bool {
	f := r.Facts(r.lead)
	record := r.etcd.records().Latest(f.Etcd.ClusterID)
	switch {
	case !isRestoring(&f.Facts) || isPending(&f.Facts, state.Reset):
		return false
	case r.kind == history.LostDatabase: // a reset would not empty the database
		return true
	case record == nil: // an earlier release has begun it
		return f.Etcd.HasData && (r.continues || r.kind != history.GoingBack)
	}
	return r.continues && record.Began.Equal(r.unfinished.Began)
}

// restore adds the stage in which the lead makes a new etcd from the snapshot. That moves the revisions beyond those that
// any client has seen, and makes the earlier ones count as compacted.
func (r *recoverer) restore() {
	var steps []step.Step
	if r.resetsLead() {
		steps = r.resetKeepingKeys(r.lead)
	}
	if r.lead.Role == spec.Etcd {
		steps = append(steps, restoreInPlace(r.lead, r.from, "--yes").Also(step.RecoversEtcd))
	} else {
		steps = append(steps, r.recoverFrom("--yes").Also(step.RecoversEtcd).With("--token-ttl", spec.InitTokenTTL.String()))
		r.dropTimers(r.lead)
	}
	stage := step.Stage{Name: "restore", Summary: "restore the snapshot", Pace: step.Serial}
	if r.kind == history.GoingBack {
		stage.Summary = "replace all data by the snapshot"
	}
	r.add(stage, task(r.lead, r.reason, steps...))
}

// loadDatabase writes the snapshot into an SQL database before any pod ends. Only kine can tell whether that is empty, so
// no rehearsal does.
func (r *recoverer) loadDatabase() {
	if r.rebuild == fromSnapshot && r.Spec.Cluster.Datastore != nil && !r.resetsLead() {
		load := r.recoverFrom("--yes").Also(step.WritesFiles, step.WritesObjects).With("--token-ttl", spec.InitTokenTTL.String(), "--load-only")
		r.add(step.Stage{Name: "load", Pace: step.Serial}, task(r.lead, "it refuses a database that is not empty", load))
	}
}

// recoverFrom returns hactl recover for the uploaded snapshot, without effects. The rehearsal and the
// restore share it, so that they cannot judge by different arguments.
func (r *recoverer) recoverFrom(mode string) step.Step {
	s := hactl(r.lead, "recover", mode, "--snapshot", snapshotPath,
		"--node-name", r.lead.Name, "--apiserver-advertise-address", r.lead.Address.String()).step
	// The snapshot may be from before a move, so the file says where the cluster is.
	if endpoint := r.Spec.Cluster.ControlPlaneEndpoint; !endpoint.IsZero() {
		s = s.With("--control-plane-endpoint", endpoint.String())
	}
	if lb := r.Spec.Cluster.LoadBalancer; lb != nil && lb.Bits > 0 {
		s = s.With("--virtual-ip", netip.PrefixFrom(lb.VirtualIP, lb.Bits).String())
	} else if lb != nil {
		s = s.With("--virtual-ip", lb.VirtualIP.String())
	}
	if ports := r.restoredPorts(); ports != "" {
		s = s.With("--previous-ports", string(ports))
	}
	if store := r.Spec.Cluster.Datastore; store != nil {
		s = s.With("--datastore", string(store.Type), "--datastore-endpoint="+store.Endpoint)
	}
	for _, pin := range r.from.Pins {
		s = s.With("--ca-cert-hash", pin)
	}
	s = r.ignoring(r.lead, s, r.Spec.Registration(r.lead).IgnorePreflight...)
	flags, key := HostKey(r.from)
	return s.With(flags...).Reading(key)
}

// rehearseRestore uploads the snapshot, and has the lead refuse it, or pull its images.
func (r *recoverer) rehearseRestore() {
	r.add(step.Stage{Name: "check", Pace: step.Serial},
		task(r.lead, "the snapshot must be able to replace the data", r.sendSnapshot(r.lead), r.rehearsal().As(step.Survey)))
}

// rehearseWithSoftware repeats the rehearsal on a lead that the plan has prepared, whose machine could not be checked before.
func (r *recoverer) rehearseWithSoftware() {
	isNew := r.lead.Role == spec.ControlPlane && !r.Facts(r.lead).Joined()
	if r.rebuild == fromSnapshot && isNew && !r.resumesRestore() {
		r.add(step.Stage{Name: "check", Pace: step.Serial},
			task(r.lead, "it must be able to become a control plane", r.rehearsal().With("--prepared").Titled("check the machine")))
	}
}

func (r *recoverer) rehearsal() step.Step {
	hashes := r.presentCAs()
	if r.kind != history.GoingBack || len(hashes) == 0 {
		hashes = r.clusterCAs()
	}
	rehearsal := r.recoverFrom("--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	switch {
	case r.from.OtherCluster:
		r.note("because of --allow-other-cluster, the snapshot replaces the cluster on these hosts even if it is of another one")
	case len(hashes) > 0:
		rehearsal = rehearsal.With("--replace-ca", strings.Join(hashes, ","))
	case len(r.from.Pins) == 0:
		r.note("no control plane shows which cluster this was, so any snapshot is accepted; to check it, add --ca-cert-hash")
	}
	for _, h := range r.stoppedMembers() {
		rehearsal = rehearsal.With("--stopping", h.Address.String())
	}
	return rehearsal
}

// clusterCAs returns the hashes of the CAs that the cluster on the hosts has or had, the current one first.
// Workers count only if neither a control plane nor the operator can tell.
func (r *recoverer) clusterCAs() (hashes []string) {
	of := func(f *view.HostState) []string {
		return where(slices.Concat([]string{f.CACertHash}, f.OtherCACertHashes, f.RotatedCACertHashes), caHash.MatchString)
	}
	for _, h := range r.Answering(spec.ControlPlane) {
		hashes = append(hashes, where(of(r.Facts(h)), func(hash string) bool { return !slices.Contains(hashes, hash) })...)
	}
	if len(hashes) > 0 || len(r.from.Pins) > 0 {
		return hashes
	}
	return r.confirmed(r.Answering(spec.Worker), of)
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
func (r *recoverer) rehearseInPlace() {
	planes := r.joined(spec.ControlPlane)
	if len(planes) == 0 {
		r.fail(noControlPlane("no control plane could use the restored etcd"))
		return
	}
	rehearsal := func(h spec.Host) step.Step {
		return restoreInPlace(h, r.from, "--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	}
	if r.from.head.KubernetesVersion != "" {
		r.note("%s gets the snapshot until it is restored, and with it the keys of a control plane", r.lead.Name)
	}
	plane := planes[0]
	readable := rehearsal(plane).As(step.Survey) // only a control plane has the keys of encrypted pods
	for _, pin := range r.from.Pins {
		readable = readable.With("--ca-cert-hash", pin)
	}
	if hashes := r.presentCAs(); len(hashes) > 0 && !r.from.OtherCluster {
		readable = readable.With("--replace-ca", strings.Join(hashes, ","))
	}
	r.add(step.Stage{Name: "check", Pace: step.Serial},
		task(plane, "its API server must be able to read the snapshot", r.sendSnapshot(plane), readable),
		task(r.lead, "the snapshot must be able to replace the data", r.sendSnapshot(r.lead), rehearsal(r.lead)))
	r.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(plane, "the snapshot has the cluster's keys", removeFile(plane, snapshotPath)))
}
