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
func (b *builder) restore(from Snapshot, survivors []spec.Host) {
	b.lead = b.Present(spec.ControlPlane)[0]
	for _, h := range survivors {
		f := b.Facts(h)
		if damagedData(f) == nil && (h.Name != b.lead.Name || f.Joined() && !f.Etcd.Recovering) {
			b.refuse(h, "it has data of etcd, which may be newer than the snapshot",
				"leave out --snapshot, or first run there: "+advice.On(h.Name, "hactl reset --force"), "or, "+goBackFix)
		}
	}
	damaged := where(survivors, func(h spec.Host) bool { return damagedData(b.Facts(h)) != nil })
	b.rehearseRestore(from, damaged, b.clusterCAs(from))
	stale := b.usedHosts()
	b.prepareRejoin(stale)
	b.add(step.Stage{Name: "stop", Pace: step.Serial}, tasks(damaged, "its data is damaged", func(h spec.Host) []step.Step {
		if h.Name == b.lead.Name {
			return b.resetKeepingKeys(h)
		}
		return []step.Step{stopNode(h)}
	})...)
	b.add(step.Stage{Name: "restore", Summary: "restore the snapshot", Pace: step.Serial}, task(b.lead, "no control plane has data", b.restoreStep(from)))
	b.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(b.lead, "the snapshot has the cluster's keys", removeFile(b.lead, snapshotPath)))
	b.rejoin(stale)
}

func (b *builder) restoreStep(from Snapshot) step.Step {
	return b.recoverFrom(from, "--yes").Also(step.RecoversEtcd).With("--token-ttl", spec.InitTokenTTL.String())
}

func uploadSnapshot(h spec.Host, from Snapshot) step.Step {
	upload := action(h, step.Upload).does(step.WritesFiles)
	upload.Source = from.File
	upload.Path = snapshotPath
	return upload
}

// recoverFrom returns hactl recover for the uploaded snapshot, without effects. The rehearsal and the
// restore share it, so that they cannot judge by different arguments.
func (b *builder) recoverFrom(from Snapshot, mode string) step.Step {
	s := hactl(b.lead, "recover", mode, "--snapshot", snapshotPath,
		"--node-name", b.lead.Name, "--apiserver-advertise-address", b.lead.Address.String()).step
	// The snapshot may be from before a move, so the file says where the cluster is.
	if endpoint := b.Spec.Cluster.ControlPlaneEndpoint; !endpoint.IsZero() {
		s = s.With("--control-plane-endpoint", endpoint.String())
	}
	if lb := b.Spec.Cluster.LoadBalancer; lb != nil && lb.Bits > 0 {
		s = s.With("--virtual-ip", netip.PrefixFrom(lb.VirtualIP, lb.Bits).String())
	} else if lb != nil {
		s = s.With("--virtual-ip", lb.VirtualIP.String())
	}
	if store := b.Spec.Cluster.Datastore; store != nil {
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
func (b *builder) rehearseRestore(from Snapshot, stopping []spec.Host, hashes []string) {
	upload := uploadSnapshot(b.lead, from)
	rehearsal := b.recoverFrom(from, "--rehearse").Also(step.Reads, step.Rehearses).Titled("check the snapshot")
	switch {
	case from.OtherCluster:
		b.note("because of --allow-other-cluster, the snapshot replaces the cluster on these hosts even if it is of another one")
	case len(hashes) > 0:
		rehearsal = rehearsal.With("--replace-ca", strings.Join(hashes, ","))
	case len(from.Pins) == 0:
		b.note("no control plane shows which cluster this was, so any snapshot is accepted; to check it, add --ca-cert-hash")
	}
	for _, h := range stopping {
		rehearsal = rehearsal.With("--stopping", h.Address.String())
	}
	b.add(step.Stage{Name: "check", Pace: step.Serial}, task(b.lead, "the snapshot must be able to replace the data", upload, rehearsal))
}

// clusterCAs returns the hashes of the CAs that the cluster on the hosts has or had, the current one first.
// Workers count only if neither a control plane nor the operator can tell.
func (b *builder) clusterCAs(from Snapshot) (hashes []string) {
	of := func(f *view.HostState) []string {
		return where(slices.Concat([]string{f.CACertHash}, f.OtherCACertHashes, f.RotatedCACertHashes), caHash.MatchString)
	}
	for _, h := range b.Answering(spec.ControlPlane) {
		hashes = append(hashes, where(of(b.Facts(h)), func(hash string) bool { return !slices.Contains(hashes, hash) })...)
	}
	if len(hashes) > 0 || len(from.Pins) > 0 {
		return hashes
	}
	return b.confirmed(b.Answering(spec.Worker), of)
}
