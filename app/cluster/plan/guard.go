package plan

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

const (
	routesFlag      = "--route-to-pods-from"
	followsServices = "its rule against routes from outside must cover the ServiceCIDRs"
)

// dueRoutes returns who may route to pods after the plan, "" if that stays as it is. A cluster that has never had the
// rule gets it only if the file chooses; in any other, an omitted field means nobody.
func (u *softwareUpdater) dueRoutes() vxlanguard.Routes {
	have := u.State.Cluster.Guard.Routes
	want := cmp.Or(u.Spec.Routes, vxlanguard.NoRoutes)
	hasNoRule := have == "" && u.Spec.Routes == ""
	if hasNoRule || want == have || u.Spec.PodNetwork == "" {
		return ""
	}
	return want
}

// withGuard adds what flannel's rules become with any update.
func (u *softwareUpdater) withGuard(s step.Step) step.Step {
	have := u.State.Cluster.Guard
	if have.Switch == "" {
		s = s.Changing(step.Change{Kind: step.Adds, What: "rule for flannel", To: "drops 8472/udp on public addresses"})
	}
	if have.Senders == "" {
		s = s.Changing(step.Change{Kind: step.Adds, What: "rule for flannel's tunnel", To: "admits only the nodes, once they are heard"})
	}
	if routes := u.dueRoutes(); routes != "" {
		from := cmp.Or(textfile.Foreign(string(have.Routes)), "anyone")
		s = s.With(routesFlag, string(routes))
		s = s.Changing(step.Change{Kind: step.Alters, What: "routes to pods and ClusterIPs from outside", From: from, To: string(routes)})
	}
	return s
}

// guardFlannel restarts flannel in the version that it has, if its rules are due to change.
func (u *softwareUpdater) guardFlannel(version string) {
	c := u.State.Cluster
	changesRoutes := u.dueRoutes() != ""
	isRequired := changesRoutes || c.Guard.Switch == "" || c.FlannelRestarting && u.Spec.Routes != ""
	getsDefault := c.Guard.Senders == "" && u.gets(defaults.TunnelSenders)
	if !isRequired && !getsDefault && !c.FlannelRestarting && !c.Status.ServiceRangesChanged {
		return
	}
	if err := (nodeinfo.Versions{}).Set(nodeinfo.Flannel, version); err != nil {
		why := "its image has the tag " + textfile.Foreign(version)
		if changesRoutes {
			u.skip("flannel cannot follow routeToPodsFrom", why, "name a version of flannel in software")
		} else {
			u.note("flannel stays open to strangers, because %s; to give it the current rules, name a version in software", why)
		}
		return
	}
	stage := step.Stage{Name: "restart flannel", Pace: step.Serial}
	reason := "its pods lack the current rules against strangers"
	if changesRoutes {
		reason = "the file allows other routes to pods than the cluster"
	} else if c.Status.ServiceRangesChanged {
		reason = followsServices
	}
	restart := task(u.lead, reason, u.flannelUpdate(version))
	if isRequired {
		u.add(stage, restart)
	} else {
		u.addDefault(stage, restart)
	}
}

// guardAddedServices follows the manifests of this plan that have a ServiceCIDR. Its step restarts flannel only if
// the ranges have changed.
func (u *softwareUpdater) guardAddedServices() {
	c := u.State.Cluster
	version := cmp.Or(u.Spec.Versions[nodeinfo.Flannel], podnetwork.VersionOf(c.Flannel))
	hasRule := c.Guard.Routes != "" || u.dueRoutes() != ""
	isVersion := (nodeinfo.Versions{}).Set(nodeinfo.Flannel, version) == nil
	if c.Flannel == "" || c.FlannelUpdating || !hasRule || !isVersion {
		return
	}
	isRange := func(o manifest.Object) bool { return o.Kind == "ServiceCIDR" }
	addsRange := func(m *spec.Manifest) bool {
		isApplied := slices.ContainsFunc(u.Stages, func(s step.Stage) bool { return s.Addon == manifestAddon(m) })
		return isApplied && slices.ContainsFunc(m.Objects, isRange)
	}
	if slices.ContainsFunc(u.Spec.Manifests, addsRange) {
		restart := task(u.lead, followsServices, u.partUpdate(podparts.Flannel, version))
		u.addDefault(step.Stage{Name: "restart flannel", Pace: step.Serial}, restart)
	}
}
