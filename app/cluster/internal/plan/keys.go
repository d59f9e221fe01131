package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// keptKeys has a directory for each time that a recovery has kept the certificates and keys of a control plane.
const keptKeys = "/var/lib/hactl/keys-before-recovery"

// resetKeepingKeys returns the steps that reset a control plane in a recovery. A reset moves the data
// aside, but deletes the keys, without which that data is of no use.
func (r *recoverer) resetKeepingKeys(h spec.Host) []step.Step {
	const script = `test -d "$0" || exit 0; mkdir -p "$1"; to=$(mktemp -d "$1/$(date -u +%Y%m%d-%H%M%S)-XXX"); cp -aH "$0" "$to"; sync -f "$to"`
	r.caveat("control planes that are reset keep their certificates and keys in " + keptKeys + "; delete those together with the old data")
	keep := command(h, "sh", "-ec", script, r.Spec.Cluster.CertificatesDir, keptKeys).does(step.KeepsKeys).Titled("keep the keys")
	return []step.Step{keep, resetNode(h, "--force").Muting(nodeinfo.WarnMemberStays)}
}

// shareEtcdKey gives the etcd hosts the key of their CA if only control planes have it, as when the
// hosts have joined without hactl cluster.
func (b *builder) shareEtcdKey(planes []spec.Host) {
	hasKey := func(h spec.Host) bool { return b.Facts(h).Files[view.EtcdCAKey] != "" }
	hosts, holders := b.Present(spec.Etcd), where(planes, hasKey)
	lacking := where(hosts, func(h spec.Host) bool { return b.votes(h) && !hasKey(h) }) // a newcomer has got it
	if len(holders) == 0 || len(lacking) < len(hosts) {
		return
	}
	b.add(step.Stage{Name: "share key", Pace: step.Serial}, tasks(lacking, "the control planes give up the key of etcd's CA", func(h spec.Host) []step.Step {
		return []step.Step{copyFile(holders[0], view.EtcdCAKey, h, view.EtcdCAKey)}
	})...)
}
