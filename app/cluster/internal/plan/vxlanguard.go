package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/vxlanguard"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// closesPort is what the flannel of an earlier release gets with its next update.
var closesPort = step.Change{Kind: step.Adds, What: "rule for flannel", To: "drops 8472/udp on public addresses"}

// guardFlannel restarts the flannel of an earlier release in the version that it has.
func (b *builder) guardFlannel(version string) {
	if err := (nodeinfo.Versions{}).Set(nodeinfo.Flannel, version); err != nil {
		b.note("flannel's port stays open on public addresses, because its image has the tag %s; to close it, name a version in software",
			phases.Foreign(version))
		return
	}
	s := b.flannelUpdate(version).Changing(closesPort)
	b.add(step.Stage{Name: "restart flannel", Pace: step.Serial}, task(b.lead, "its pods lack the rule for public addresses", s))
}

// warnOfPublicNodes names the new nodes on which the rule cannot close flannel's port.
func (b *builder) warnOfPublicNodes(newNodes []spec.Host) {
	if public := b.publicNodes(newNodes); len(public) > 0 {
		b.caveat(vxlanguard.Advice(report.Names(names(public), report.Most)))
	}
}

func (b *builder) publicNodes(hosts []spec.Host) []spec.Host {
	return where(hosts, func(h spec.Host) bool { return b.Spec.PodNetwork != "" && vxlanguard.IsPublic(h.Address) })
}
