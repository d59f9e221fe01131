package plan

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/spec"
)

// Restores reports whether a plan goes back to a snapshot, which affects every node and may lack some.
func Restores(p *Plan) bool { return p.restores }

// restore brings the cluster back from a snapshot, on the first control plane.
func (b *builder) restore(from Snapshot, survivors []spec.Host) {
	b.lead = b.present(spec.ControlPlane)[0]
	for _, h := range survivors {
		f := b.facts(h)
		if f.damagedData() == nil && (h.Name != b.lead.Name || f.Joined() && !f.Etcd.Recovering) {
			b.refuse(h, "it has data of etcd, which may be newer than the snapshot",
				"leave out --snapshot, or first run there: "+advice.On(h.Name, "hactl reset --force"))
		}
	}
	damaged := where(survivors, func(h spec.Host) bool { return b.facts(h).damagedData() != nil })
	b.rehearseRestore(from, damaged)
	stale := b.usedHosts()
	b.prepareRejoin(stale)
	b.add(Stage{Name: "stop", Pace: Serial}, tasks(damaged, "its data is damaged", func(h spec.Host) []Step {
		if h.Name == b.lead.Name {
			return b.resetKeepingKeys(h)
		}
		return []Step{hactl(h, "node", "stop", "--yes").does(Stops)}
	})...)
	restore := b.recoverFrom(from, "--yes").also(RecoversEtcd).with("--token-ttl", spec.InitTokenTTL.String())
	b.add(Stage{Name: "restore", Pace: Serial}, task(b.lead, "no control plane has data", restore))
	b.add(Stage{Name: "clean up", Pace: Serial, OnFailure: CleanUp},
		task(b.lead, "the snapshot has the cluster's keys", removeFile(b.lead, snapshotPath)))
	b.rejoin(stale)
}

// recoverFrom returns hactl recover for the uploaded snapshot, without effects. The rehearsal and the
// restore share it, so that they cannot judge by different arguments.
func (b *builder) recoverFrom(from Snapshot, mode string) Step {
	s := hactl(b.lead, "recover", mode, "--snapshot", snapshotPath,
		"--node-name", b.lead.Name, "--apiserver-advertise-address", b.lead.Address.String()).step
	// The snapshot may be from before a move, so the file says where the cluster is.
	if endpoint := b.spec.Cluster.ControlPlaneEndpoint; !endpoint.IsZero() {
		s = s.with("--control-plane-endpoint", endpoint.String())
	}
	if lb := b.spec.Cluster.LoadBalancer; lb != nil && lb.Bits > 0 {
		s = s.with("--virtual-ip", netip.PrefixFrom(lb.VirtualIP, lb.Bits).String())
	} else if lb != nil {
		s = s.with("--virtual-ip", lb.VirtualIP.String())
	}
	if store := b.spec.Cluster.Datastore; store != nil {
		s = s.with("--datastore", string(store.Type), "--datastore-endpoint="+store.Endpoint)
	}
	for _, pin := range from.Pins {
		s = s.with("--ca-cert-hash", pin)
	}
	flags, key := HostKey(from)
	return s.with(flags...).reading(key)
}

// rehearseRestore uploads the snapshot, and has the lead refuse it while all hosts are as they were.
func (b *builder) rehearseRestore(from Snapshot, stopping []spec.Host) {
	upload := action(b.lead, Upload).does(WritesFiles)
	upload.Source, upload.Path = from.File, snapshotPath
	rehearsal := b.recoverFrom(from, "--rehearse").also(Reads, Rehearses).titled("check the snapshot")
	switch hashes := b.clusterCAs(from); {
	case from.OtherCluster:
		b.note("because of --allow-other-cluster, the snapshot replaces the cluster on these hosts even if it is of another one")
	case len(hashes) > 0:
		rehearsal = rehearsal.with("--replace-ca", strings.Join(hashes, ","))
	case len(from.Pins) == 0:
		b.note("no control plane shows which cluster this was, so any snapshot is accepted; to check it, add --ca-cert-hash")
	}
	for _, h := range stopping {
		rehearsal = rehearsal.with("--stopping", h.Address.String())
	}
	b.add(Stage{Name: "check", Pace: Serial}, task(b.lead, "the snapshot must be able to replace the data", upload, rehearsal))
}

// clusterCAs returns the hashes of the CAs that the cluster on the hosts has or had, the current one first.
// Workers count only if neither a control plane nor the operator can tell.
func (b *builder) clusterCAs(from Snapshot) (hashes []string) {
	of := func(f *HostState) []string {
		return where(slices.Concat([]string{f.CACertHash}, f.OtherCACertHashes, f.RotatedCACertHashes), caHash.MatchString)
	}
	for _, h := range b.answering(spec.ControlPlane) {
		hashes = append(hashes, where(of(b.facts(h)), func(hash string) bool { return !slices.Contains(hashes, hash) })...)
	}
	if len(hashes) > 0 || len(from.Pins) > 0 {
		return hashes
	}
	return b.confirmed(b.answering(spec.Worker), of)
}
