package plan

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
)

// takeFixes begins an upgrade with the patch releases that mend known flaws in what hactl has installed, and the
// file does not name. A host that cannot get one goes on without it.
func (u *upgrader) takeFixes() {
	if !release.Older(u.version, u.Spec.Cluster.Version) {
		return
	}
	u.noteNamedEtcd()
	if !u.gets(defaults.FixedPatches) {
		return
	}
	u.noteStackedFix()
	u.fixNodes()
	u.fixFlannel()
	u.fixEtcdHosts()
}

// isOffered reports whether the hosts may be able to get a fix. It notes one that their bundle lacks.
func (u *upgrader) isOffered(s release.Software, version string) bool {
	if !u.Spec.FromBundle || slices.Contains(u.Spec.Bundled[s], version) {
		return true
	}
	text := fmt.Sprintf("%s keeps a known flaw, because the bundle lacks %s; to get that: hactl cluster bundle FILE --from %s",
		s, version, u.version)
	if !slices.Contains(u.Notes, text) {
		u.Notes = append(u.Notes, text)
	}
	return false
}

// patchesOf returns the patch releases that a node's programs need.
func (u *upgrader) patchesOf(h spec.Host) nodeinfo.Versions {
	patches := nodeinfo.Versions{}
	for _, s := range []release.Software{release.Containerd, release.Runc} {
		p := u.Facts(h).Software[string(s)]
		isOwn := !p.Foreign && u.Spec.Versions[string(s)] == ""
		if patch := s.Patch(p.Version); patch != "" && isOwn && u.isOffered(s, patch) {
			patches[string(s)] = patch
		}
	}
	return patches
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

// fixFlannel takes a flawed flannel to the default release, because its own line has no fix. A node cannot do without
// flannel, so all must have the image first.
func (u *upgrader) fixFlannel() {
	c := u.State.Cluster
	have, fixed := podnetwork.VersionOf(c.Flannel), release.Flannel.Default()
	isOwn := u.Spec.PodNetwork != "" && u.Spec.Versions[nodeinfo.Flannel] == "" && c.Flannel == podnetwork.Image(c.Config, have)
	wasInterrupted := c.FlannelUpdating && have == fixed
	isDue := wasInterrupted || release.Flannel.Flaw(have) != ""
	if !isOwn || !isDue || !u.isOffered(release.Flannel, fixed) {
		return
	}
	pulls, reachesAll := u.pullEverywhere(podnetwork.Image(c.Config, fixed))
	if !reachesAll {
		return
	}
	software := &softwareUpdater{u.builder}
	update := software.flannelUpdate(fixed).Also(step.NeedsRelease, step.VersionOf(nodeinfo.Flannel, fixed))
	t := task(u.lead, "its update of flannel was interrupted", append(pulls, update)...)
	if !wasInterrupted {
		t.Reason = "the cluster has flannel " + textfile.Foreign(have) + ", with a known flaw"
		t.Undo = []step.Step{software.flannelUpdate(have)}
		t.Canary = true
	}
	u.addDefault(step.Stage{Name: "fix flannel", Pace: step.Rolling}, t)
}

// pullEverywhere returns the steps that give all nodes an image, of which the first failure ends their stage. It returns
// false if some node is out of the plan's reach, or must not pull.
func (u *upgrader) pullEverywhere(image string) (pulls []step.Step, _ bool) {
	for _, n := range u.Now().Status.Nodes.Items {
		if _, isReached := u.kubelets[n.Name]; !isReached && !u.HostNamed(n.Name).Absent {
			return nil, false
		}
	}
	if u.Spec.FromBundle { // the nodes of an upgrade get its images first
		return nil, true
	}
	for _, h := range where(u.joined(spec.Worker, spec.ControlPlane), func(h spec.Host) bool { return !h.Absent }) {
		node := u.Spec.Registration(h)
		if node.PullPolicy == corev1.PullNever {
			return nil, false
		}
		pull := hactl(h, "config", "images", "pull", "--image="+image).does(step.PullsImages).Titled("pull flannel")
		if node.CRISocket != "" {
			pull = pull.With("--cri-socket", node.CRISocket)
		}
		pull.EndsStage = true
		pulls = append(pulls, pull)
	}
	return pulls, true
}

// fixEtcdHosts leaves out the members that get another minor version anyway, and an etcd that needs all of them.
func (u *upgrader) fixEtcdHosts() {
	e := u.State.Etcd
	isSilent := func(m health.Member) bool { return m.Error != "" }
	isRobust := e != nil && e.MayFail > 0 && !slices.ContainsFunc(e.Members, isSilent)
	if !isRobust || u.Spec.EtcdVersion != "" || u.hasPackagedEtcd() {
		return
	}
	goal := release.Nearest(u.Spec.Cluster.Version).Etcd
	var list []step.Task
	for _, h := range where(u.Present(spec.Etcd), u.votes) {
		from := u.etcd[h.Name]
		patch := release.EtcdServer.Patch(from)
		movesAnyway := etcdupgrade.Minors(from, goal) > 0 && u.whyEtcdStays() == ""
		lacksImage := u.Spec.FromBundle && u.Facts(h).Etcd.StaticPod // a bundle has only the programs for etcd hosts
		if patch == "" || movesAnyway || lacksImage || !u.isOffered(release.EtcdServer, patch) {
			continue
		}
		s := u.upgradeMember(h, patch).Also(step.NeedsRelease)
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
	if c.Config.Etcd.Local == nil || u.Spec.Cluster.ChoosesEtcd() || !etcdupgrade.RestartsFreely(len(members)) || u.options.Emulate {
		return
	}
	if slices.ContainsFunc(members, func(m health.Member) bool { return release.EtcdServer.Patch(m.Version) != "" }) {
		goal := release.Etcd(release.Nearest(u.Spec.Cluster.Version).Etcd).NewestTag()
		u.note("etcd has a known flaw, so the upgrade takes it to %s on each control plane that can get that image", goal)
	}
}

// noteNamedEtcd says that the file holds the etcd hosts back.
func (u *upgrader) noteNamedEtcd() {
	if later := release.Etcd(u.Spec.EtcdVersion).Successor(u.Spec.Cluster.Version); later != "" {
		u.note("software.etcd keeps etcd at %s, behind %s; remove it, so that upgrades can move etcd", u.Spec.EtcdVersion, later)
	}
}
