package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// keptKeys has a directory for each time that a recovery has kept the certificates and keys of a control plane.
const keptKeys = "/var/lib/hactl/keys-before-recovery"

// resetKeepingKeys returns the steps that reset a control plane in a recovery. A reset moves the data
// aside, but deletes the keys, without which that data is of no use.
func (r *recoverer) resetKeepingKeys(h spec.Host) []step.Step {
	const script = `test -d "$0" || exit 0; mkdir -p "$1"; to=$(mktemp -d "$1/$(date -u +%Y%m%d-%H%M%S)-XXX"); cp -aH "$0" "$to"; sync -f "$to"`
	if r.Spec.Stacked() {
		r.caveat("control planes that are reset keep their old data in " + oldStackedData + ",\n" +
			"and their certificates and keys in " + keptKeys + "; delete both together")
	} else {
		r.caveat("control planes that are reset keep their certificates and keys in " + keptKeys +
			"; delete those together with the old data")
	}
	keep := command(h, "sh", "-ec", script, r.Spec.Cluster.CertificatesDir, keptKeys).does(step.KeepsKeys).Titled("keep the keys")
	return append([]step.Step{keep, resetNode(h, "--force").Muting(nodeinfo.WarnMemberStays)}, r.keepTimersOff(h)...)
}
