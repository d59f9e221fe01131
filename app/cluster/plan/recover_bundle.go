package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// takeBundledFlannel gives the cluster the flannel of a bundle that has only one, if a control plane cannot get the one
// that the recovered data names. Only that data tells which it is, so the hosts decide.
func (r *recoverer) takeBundledFlannel() {
	bundled := r.Spec.Bundled[release.Flannel]
	if len(bundled) != 1 || r.lead.Role == spec.Etcd {
		return
	}
	planes := where(r.joined(spec.ControlPlane), func(h spec.Host) bool { return !h.Absent })
	list := tasks(planes, "it may lack the cluster's flannel", func(h spec.Host) []step.Step {
		return []step.Step{hactl(h, "node", "update", nodeinfo.Flannel+"="+bundled[0], "--if-unavailable").does(step.AffectsNetwork)}
	})
	for i, t := range list {
		list[i].Shortfall = &faults.Finding{
			What: t.Host + " may have no pod network",
			Fix:  faults.Words("the recovery has ended, so do not repeat it; make a new bundle, and run: hactl cluster apply --bundle FILE"),
		}
	}
	r.note("if a control plane cannot get the cluster's flannel, all nodes take the bundle's %s", bundled[0])
	r.add(step.Stage{Name: "pod network", Pace: step.Serial}, list...)
}
