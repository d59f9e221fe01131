package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// widensPods reports whether the file gives hactl's flannel a pod range that contains the old one.
func (a *applier) widensPods() bool {
	return a.State.Cluster.Flannel != "" && rollout.WidensPods(a.State.Cluster.Config, &a.Spec.Cluster)
}

// widenPods has a plan of its own: no node may get a new range before all controller managers know it.
func (a *applier) widenPods() {
	for _, h := range a.Spec.Present(view.AllRoles...) {
		for _, subnet := range a.Spec.Cluster.Networking.PodSubnets {
			if subnet.Contains(h.Address) {
				a.refuse(h, "the pod range "+subnet.String()+" contains its address", "choose a range that no host uses")
			}
		}
	}
	a.skipSilent()
	if a.blocked("the wider pod range") {
		return
	}
	a.continueAfter("the wider pod range, which cannot shrink again")
	cluster := *a.State.Cluster.Config
	a.prepare(&cluster, nil)
	a.rollSettings(a.withDisruptiveSettings()) // such as the exceptions from a proxy
	a.configure(&cluster)
}
