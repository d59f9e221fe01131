package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// softwareUpdater adds the stages that give nodes in service, and flannel, the versions of the file.
type softwareUpdater struct{ *builder }

// updateSoftware tries new versions on one node, a worker if there is one, before any other gets them.
func (u *softwareUpdater) updateSoftware() {
	var list []step.Task
	staysInService := func(h spec.Host) bool { return !h.Absent && u.Facts(h).Joined() }
	for _, h := range where(u.joined(spec.Worker, spec.ControlPlane), staysInService) {
		if due := u.outdated(h); len(due) > 0 {
			list = append(list, u.updateNode(h, due))
		} else if u.Facts(h).Files[nodeinfo.UpdateFile] != "" {
			list = append(list, task(h, "an update was interrupted", u.rollBack(h)))
		}
	}
	u.skipForeignSoftware()
	if len(list) > 0 && !u.blocked("the update of the hosts' software") {
		list[0].Canary = true
		u.add(step.Stage{Name: "update", Pace: step.Rolling}, list...)
	}
}

// updateNode returns the task that updates a node in service. Another minor version needs a drain.
func (u *softwareUpdater) updateNode(h spec.Host, due nodeinfo.Versions) step.Task {
	f := u.Facts(h)
	s := u.updateHost(h, due)
	needsDrain := false
	for name, want := range due {
		needsDrain = needsDrain || prepare.NeedsDrain(name, f.Software[name].Version, want)
	}
	t := task(h, u.whyUpdate(h, due), s)
	undo := []step.Step{u.rollBack(h)}
	switch {
	case len(u.Nodes) == 1: // pods have nowhere to go
		t.Steps = []step.Step{s.With("--skip-drain")}
	case f.Files[nodeinfo.UpdateFile] != "": // the node first rolls back, without which its pods may never end
		t.Steps = []step.Step{u.evicting(s, h)}
		if u.hasDrainChecks(h) && !u.isDrained(h) { // nor may its checks pass before that
			t.Steps = slices.Insert(t.Steps, 0, u.rollBack(h))
		}
	case needsDrain:
		resume := hactl(h, "node", "resume").does(step.Resumes)
		t = u.drained(h, t.Reason, s.With("--skip-drain"), resume)
		undo = append(undo, resume)
	}
	t.Undo = undo
	return t
}

// rollBack returns the step that brings back a node's previous binaries. It drains the node if they have
// another minor version.
func (u *softwareUpdater) rollBack(h spec.Host) step.Step {
	s := hactl(h, "node", "update", "--rollback").does(step.RestartsServices)
	if len(u.Nodes) == 1 {
		return s.With("--skip-drain")
	}
	return s.Also(step.MayEvictPods)
}

func (u *softwareUpdater) whyUpdate(h spec.Host, due nodeinfo.Versions) string {
	var has []string
	drains := ""
	for _, name := range slices.Sorted(maps.Keys(due)) {
		from := u.Facts(h).Software[name].Version
		has = append(has, name+" "+cmp.Or(textfile.Foreign(from), "that does not run"))
		if len(u.Nodes) > 1 && prepare.NeedsDrain(name, from, due[name]) {
			drains = ", and is drained for another minor version"
		}
	}
	return "it has " + strings.Join(has, ", ") + drains
}

func (u *softwareUpdater) skipForeignSoftware() {
	versions := u.Spec.Versions.OfHosts()
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		others := where(u.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
			p, has := u.Facts(h).Software[name]
			if !has {
				return u.Facts(h).Joined()
			}
			return p.Foreign && p.Version != versions[name]
		})
		if len(others) > 0 {
			u.skip(report.Names(names(others), report.Most)+" cannot get "+name+" "+versions[name], "hactl replaces only what it has installed",
				"update it there as it was installed, or remove the version from software")
		}
	}
}

func (u *softwareUpdater) updateFlannel() {
	c := u.State.Cluster
	have := podnetwork.VersionOf(c.Flannel)
	want := u.Spec.Versions[nodeinfo.Flannel]
	keepsVersion := want == "" || have == want && !c.FlannelUpdating
	switch {
	case c.Flannel == "":
	case !keepsVersion:
		s := u.flannelUpdate(want).Also(step.NeedsRelease, step.VersionOf(nodeinfo.Flannel, want))
		u.add(step.Stage{Name: "update flannel", Pace: step.Serial},
			task(u.lead, "the cluster has flannel "+textfile.Foreign(have), s))
	case c.FlannelRestarting || !c.FlannelUpdating:
		u.guardFlannel(have)
	}
}

func (u *softwareUpdater) flannelUpdate(version string) step.Step {
	return u.withGuard(u.partUpdate(podparts.Flannel, version))
}

func (b *builder) partUpdate(p podparts.Part, version string) step.Step {
	s := hactl(b.lead, "node", "update", p.Name()+"="+version, "--max-unavailable", fmt.Sprint(b.Spec.MaxUnavailable))
	return s.does(step.AffectsNetwork)
}
