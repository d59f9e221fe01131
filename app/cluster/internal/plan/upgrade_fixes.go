package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/etcdstep"
)

// takeFixes begins an upgrade with the patch releases that mend known flaws in what hactl has installed, and the
// file does not name. A host that cannot get one goes on without it.
func (u *upgrader) takeFixes() {
	if !release.Older(u.version, u.Spec.Cluster.Version) || !u.gets(defaults.FixedPatches) {
		return
	}
	u.noteStackedFix()
	if u.Spec.FromBundle { // which has programs only for new hosts, and those that the file names
		return
	}
	u.fixNodes()
	u.fixEtcdHosts()
}

// patchesOf returns the patch releases that a node's programs need.
func (u *upgrader) patchesOf(h spec.Host) nodeinfo.Versions {
	patches := nodeinfo.Versions{}
	for name, p := range u.Facts(h).Software {
		if patch := release.Software(name).Patch(p.Version); patch != "" && !p.Foreign && u.Spec.Versions[name] == "" {
			_ = patches.Set(name, patch) // which leaves out what node update does not know
		}
	}
	return patches.OfHosts()
}

func (u *upgrader) fixNodes() {
	software := &softwareUpdater{u.builder}
	var list []step.Task
	for _, h := range u.joined(spec.Worker, spec.ControlPlane) {
		patches := u.patchesOf(h)
		goesBack := u.Facts(h).Files[nodeinfo.UpdateFile] != "" // to releases that the facts do not name
		if len(patches) == 0 || h.Absent || !u.Facts(h).Joined() || goesBack {
			continue
		}
		t := task(h, software.whyUpdate(h, patches)+", with a known flaw", u.updateHost(h, patches))
		t.Undo = []step.Step{software.rollBack(h).With(patches.Entries()...)}
		t.Canary = len(list) == 0
		list = append(list, t)
	}
	u.addDefault(step.Stage{Name: "fix the runtime", Pace: step.Rolling}, list...)
}

// fixEtcdHosts leaves out the members that get another minor version anyway, and an etcd that needs all of them.
func (u *upgrader) fixEtcdHosts() {
	e := u.State.Etcd
	isSilent := func(m health.Member) bool { return m.Error != "" }
	isRobust := e != nil && e.MayFail > 0 && !slices.ContainsFunc(e.Members, isSilent)
	if !isRobust || u.Spec.EtcdVersion != "" || u.whyEtcdStays() != "" {
		return
	}
	goal := release.Nearest(u.Spec.Cluster.Version).Etcd
	var list []step.Task
	for _, h := range where(u.Present(spec.Etcd), u.votes) {
		from := u.etcd[h.Name]
		patch := release.EtcdServer.Patch(from)
		if patch == "" || etcdstep.Minors(from, goal) > 0 {
			continue
		}
		s := u.upgradeMember(h, patch)
		s.EndsStage = true // the later members count on the first one's snapshot
		if u.options.NoSnapshot || len(list) > 0 {
			s = s.With("--no-snapshot")
		}
		list = append(list, task(h, "it runs etcd "+from+", with a known flaw", s))
	}
	u.addDefault(step.Stage{Name: "fix etcd", Pace: step.Serial}, list...)
}

// noteStackedFix announces what the control planes do by themselves.
func (u *upgrader) noteStackedFix() {
	c := u.State.Cluster
	members := c.Status.Etcd.Members
	if c.Config.Etcd.Local == nil || u.Spec.Cluster.ChoosesEtcd() || !etcdstep.RestartsFreely(len(members)) || u.options.Emulate {
		return
	}
	if slices.ContainsFunc(members, func(m health.Member) bool { return release.EtcdServer.Patch(m.Version) != "" }) {
		goal := release.Etcd(release.Nearest(u.Spec.Cluster.Version).Etcd).NewestTag()
		u.note("etcd has a known flaw, so the upgrade takes it to %s on each control plane that can get that image", goal)
	}
}
