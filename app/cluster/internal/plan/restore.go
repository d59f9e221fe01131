package plan

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
)

// restore brings the cluster back from a snapshot, on the first control plane.
func (r *recoverer) restore(from Snapshot, survivors []spec.Host) {
	r.lead = r.Present(spec.ControlPlane)[0]
	for _, h := range survivors {
		f := r.Facts(h)
		if damagedData(f) == nil && (h.Name != r.lead.Name || f.Joined() && !f.Etcd.Recovering) {
			r.refuse(h, "it has data of etcd, which may be newer than the snapshot",
				"leave out --snapshot, or first run there: "+advice.On(h.Name, "hactl reset --force"), "or, "+goBackFix)
		}
	}
	damaged := where(survivors, func(h spec.Host) bool { return damagedData(r.Facts(h)) != nil })
	r.rehearseRestore(from, damaged, r.clusterCAs(from))
	stale := r.usedHosts()
	r.prepareRejoin(stale)
	r.add(step.Stage{Name: "stop", Pace: step.Serial}, tasks(damaged, "its data is damaged", func(h spec.Host) []step.Step {
		if h.Name == r.lead.Name {
			return r.resetKeepingKeys(h)
		}
		return []step.Step{stopNode(h)}
	})...)
	r.add(step.Stage{Name: "restore", Summary: "restore the snapshot", Pace: step.Serial}, task(r.lead, "no control plane has data", r.restoreStep(from)))
	r.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(r.lead, "the snapshot has the cluster's keys", removeFile(r.lead, snapshotPath)))
	r.rejoin(stale)
}

func (r *recoverer) restoreStep(from Snapshot) step.Step {
	return r.recoverFrom(from, "--yes").Also(step.RecoversEtcd).With("--token-ttl", spec.InitTokenTTL.String())
}

func uploadSnapshot(h spec.Host, from Snapshot) step.Step {
	upload := action(h, step.Upload).does(step.WritesFiles)
	upload.Source = from.File
	upload.Path = snapshotPath
	return upload
}

// recoverFrom returns hactl recover for the uploaded snapshot, without effects. The rehearsal and the
// restore share it, so that they cannot judge by different arguments.
func (r *recoverer) recoverFrom(from Snapshot, mode string) step.Step {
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
	if store := r.Spec.Cluster.Datastore; store != nil {
		s = s.With("--datastore", string(store.Type), "--datastore-endpoint="+store.Endpoint)
	}
	for _, pin := range from.Pins {
		s = s.With("--ca-cert-hash", pin)
	}
	flags, key := HostKey(from)
	return s.With(flags...).Reading(key)
}

// rehearseRestore uploads the snapshot, and has the lead refuse it while all hosts are as they were.
// Its CA must have one of the hashes.
func (r *recoverer) rehearseRestore(from Snapshot, stopping []spec.Host, hashes []string) {
	upload := uploadSnapshot(r.lead, from)
	rehearsal := r.recoverFrom(from, "--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	switch {
	case from.OtherCluster:
		r.note("because of --allow-other-cluster, the snapshot replaces the cluster on these hosts even if it is of another one")
	case len(hashes) > 0:
		rehearsal = rehearsal.With("--replace-ca", strings.Join(hashes, ","))
	case len(from.Pins) == 0:
		r.note("no control plane shows which cluster this was, so any snapshot is accepted; to check it, add --ca-cert-hash")
	}
	for _, h := range stopping {
		rehearsal = rehearsal.With("--stopping", h.Address.String())
	}
	r.add(step.Stage{Name: "check", Pace: step.Serial}, task(r.lead, "the snapshot must be able to replace the data", upload, rehearsal))
}

// clusterCAs returns the hashes of the CAs that the cluster on the hosts has or had, the current one first.
// Workers count only if neither a control plane nor the operator can tell.
func (r *recoverer) clusterCAs(from Snapshot) (hashes []string) {
	of := func(f *view.HostState) []string {
		return where(slices.Concat([]string{f.CACertHash}, f.OtherCACertHashes, f.RotatedCACertHashes), caHash.MatchString)
	}
	for _, h := range r.Answering(spec.ControlPlane) {
		hashes = append(hashes, where(of(r.Facts(h)), func(hash string) bool { return !slices.Contains(hashes, hash) })...)
	}
	if len(hashes) > 0 || len(from.Pins) > 0 {
		return hashes
	}
	return r.confirmed(r.Answering(spec.Worker), of)
}
