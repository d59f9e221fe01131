package plan

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/upgrade"
)

// UpgradeDue reports whether Apply needs the result of hactl upgrade plan.
func UpgradeDue(s *spec.Spec, state *view.State) bool {
	want, c := s.Cluster.Version, state.Cluster.Config
	differs := func(h spec.Host) bool {
		f := state.Hosts[h.Name]
		return f.Joined() && (f.Behind(c) || f.KubeletVersion() != want)
	}
	return c.Version != want || c.Emulated() != "" || slices.ContainsFunc(s.Present(spec.ControlPlane), differs)
}

// upgrader adds the stages of an upgrade, and tracks the versions after them.
type upgrader struct {
	*builder
	version          string            // of the cluster's configuration
	kubelets         map[string]string // by host
	etcd             map[string]string // by etcd host
	adopted          map[string]bool   // hosts whose kubelets hactl has taken over
	behind           []spec.Host       // control planes that an earlier run has not completed
	emulating, saved bool
}

// upgrade takes the cluster to the file's version, along the path that a control plane has
// worked out. Of that answer it uses only the versions and the number of rounds for etcd.
func (a *applier) upgrade() {
	c := a.State.Cluster
	want := a.Spec.Cluster.Version
	u := upgrader{
		builder:   a.builder,
		version:   c.Config.Version,
		kubelets:  map[string]string{},
		adopted:   map[string]bool{},
		emulating: c.Config.Emulated() != "",
	}
	for _, h := range a.joined(spec.ControlPlane, spec.Worker) {
		f := a.Facts(h)
		u.kubelets[h.Name] = cmp.Or(f.PreparedKubelet(u.version), u.version)
		if h.Role == spec.ControlPlane && f.Joined() && (f.Behind(c.Config) || f.OnTrial) {
			u.behind = append(u.behind, h)
		}
	}
	u.etcd = u.etcdVersions()
	u.followNamedEtcd()
	defer u.noteEtcdHosts()
	if c.Upgrade != nil && (a.blocked("the upgrade") || !u.follow(*c.Upgrade)) {
		return
	}
	if u.emulating {
		a.note("the cluster emulates the previous version: apply without --emulate to finish, or the previous file to go back")
		return
	}
	u.replaceKubelets(func(h spec.Host) bool { return u.kubelets[h.Name] != want })
}

// follow reports whether the control plane reaches the end of the path.
func (u *upgrader) follow(p upgrade.Plan) bool {
	want := u.Spec.Cluster.Version
	if len(p.Path) == 0 { // all images are right, but kubelets or flags may not be
		p.Path = []upgrade.Hop{{Version: want}}
	}
	switch {
	case len(p.Problems) > 0:
		u.fail(faults.CodePreflight.Fault("the cluster cannot go to "+want, errors.New(strings.Join(p.Problems, "\n")),
			"for details: "+advice.On(u.State.Cluster.Via, "hactl upgrade plan "+want)))
	case p.Path[len(p.Path)-1].Version != want ||
		slices.ContainsFunc(p.Path, func(h upgrade.Hop) bool { return !view.IsExactVersion(h.Version) }):
		u.fail(errors.New("hactl upgrade plan on " + u.State.Cluster.Via + " has no valid path to " + want))
	}
	u.Notes = append(u.Notes, p.Warnings...)
	u.takeFixes()
	for i, hop := range p.Path {
		u.checkSkew(hop.Version)
		tooOld := func(h spec.Host) bool {
			return release.Older(u.kubelets[h.Name], u.version) && !kubeletunit.Fits(u.kubelets[h.Name], hop.Version)
		}
		if !u.replaceKubelets(tooOld) {
			return false
		}
		if release.Older(config.Minor(u.version), config.Minor(hop.Version)) {
			u.upgradeEtcdHosts(hop.Version)
		}
		u.hop(hop, u.options.Emulate && i == len(p.Path)-1)
	}
	return true
}

func (u *upgrader) hop(hop upgrade.Hop, emulate bool) {
	to := hop.Version
	// An earlier run may have ended the emulation on only some control planes.
	finishes := u.version == to && !u.emulating && slices.ContainsFunc(u.behind, func(h spec.Host) bool {
		return u.Facts(h).APIServerVersion == to && u.Facts(h).EmulatedVersion != ""
	})
	switch {
	case u.version != to:
		args := []string{"apply", to}
		if config.Minor(u.version) != config.Minor(to) {
			u.emulating = emulate && release.Older(u.version, to)
		}
		if u.emulating {
			args = append(args, "--emulate")
		}
		u.round(direction(u.version, to)+" to "+to, "the cluster has "+u.version,
			u.upgradeStep(u.lead, args...).Also(step.VersionOf(step.ProgramCluster, to)))
	case len(u.behind) > 0:
		name := direction(u.Facts(u.behind[0]).APIServerVersion, to) + " to " + to
		u.roll(name, "it is behind the cluster", append(u.behind, u.joined(spec.Worker)...), u.upgradeNode)
	}
	u.version, u.behind = to, nil
	if u.emulating && !emulate {
		u.round("finish "+to, "the cluster emulates the previous version", u.upgradeStep(u.lead, "finish"))
		u.emulating, finishes = false, true
	}
	rounds := hop.EtcdRounds
	if local := u.Spec.Cluster.Etcd.Local; finishes && local != nil && local.ImageTag == "" {
		rounds = max(rounds, 1) // the path does not look beyond an emulation
	}
	for ; rounds > 0 && !u.emulating; rounds-- {
		u.roll("upgrade etcd", "etcd takes one step at a time", u.joined(spec.ControlPlane), func(h spec.Host) step.Step {
			return u.upgradeStep(h, "etcd").Also(step.PausesMember)
		})
	}
}

func direction(from, to string) string {
	if release.Older(to, from) {
		return "downgrade"
	}
	return "upgrade"
}

// upgradeStep returns a step that runs a subcommand of hactl upgrade.
func (u *upgrader) upgradeStep(h spec.Host, args ...string) step.Step {
	return u.reconfigure(h, append([]string{"upgrade"}, args...)...).Also(step.NeedsRelease, step.AffectsPods)
}

// upgradeNode returns the step with which a node follows the cluster's version.
func (u *upgrader) upgradeNode(h spec.Host) step.Step {
	return u.upgradeStep(h, "node").Also(step.VersionOf(step.ProgramAPIServer, ""))
}

// round runs a step on the lead, and lets all other nodes follow.
func (u *upgrader) round(name, reason string, first step.Step) {
	u.snapshot()
	u.leaveBehind("the new version", "hactl upgrade node --kubelet")
	follow := tasks(u.followers(spec.ControlPlane, spec.Worker), reason, func(h spec.Host) []step.Step {
		return []step.Step{u.upgradeNode(h)}
	})
	u.add(step.Stage{Name: name, Pace: step.Rolling}, append([]step.Task{task(u.lead, reason, first)}, follow...)...)
}

func (u *upgrader) snapshot() {
	if u.saved || u.options.NoSnapshot {
		return
	}
	u.saved = true
	change := "an upgrade"
	if want := u.Spec.Cluster.Version; release.Older(want, u.version) {
		change = "a downgrade from " + u.version + " to " + want
	}
	args := []string{"etcd", "snapshot", "save"}
	if u.State.Cluster.Config.Datastore != nil {
		args = []string{"datastore", "dump"}
	}
	recipients := slices.Concat(u.options.Recipients, u.Spec.Snapshots.Recipients())
	if len(u.Spec.Snapshots.Recipients()) > 0 {
		args = append(args, u.Spec.Snapshots.Save...)
	}
	if len(recipients) == 0 {
		u.checkKeyless(change)
		args = append(args, spec.KeylessFlag)
	}
	if err := sealed.CheckKinds(recipients); err != nil {
		u.fail(failure.AsFault(err))
	}
	for _, key := range u.options.Recipients {
		args = append(args, "--recipient", key)
	}
	u.add(step.Stage{Name: "snapshot", Pace: step.Serial}, task(u.lead, change+" follows", hactl(u.lead, args...).does(step.WritesFiles)))
}

// checkKeyless refuses a change whose snapshot has no key, and must not go without one.
func (u *upgrader) checkKeyless(change string) {
	obstacle := u.Keepers().Obstacle(u.lead)
	if u.Spec.Snapshots.IsDisabled() {
		obstacle = "the file turns them off"
	}
	if obstacle != "" {
		u.fail(faults.CodeUsage.Fault(change+" begins with a snapshot, which needs a key",
			errors.New("hactl saves no keyless ones, because "+obstacle),
			"name an age or SSH public key: --recipient KEY, or snapshots.recipients in the file", "or go without: --no-snapshot"))
	}
}

// replaceKubelets gives the due kubelets the cluster's version, and reports whether all get it.
func (u *upgrader) replaceKubelets(due func(spec.Host) bool) bool {
	nodes := where(u.joined(spec.ControlPlane, spec.Worker), due)
	if len(nodes) > 0 && u.blocked("the upgrade of the kubelets") {
		return false
	}
	var packaged []string
	reason := "its kubelet has not been upgraded"
	if slices.ContainsFunc(nodes, func(h spec.Host) bool { return release.Older(u.version, u.kubelets[h.Name]) }) {
		reason = "its kubelet has another version"
	}
	var list []step.Task
	for _, h := range nodes {
		var adopt []step.Step
		if k := u.Facts(h).Kubelet; k.Packaged && k.Installed != u.version && !u.adopted[h.Name] {
			if !u.options.AdoptKubelets {
				packaged = append(packaged, h.Name)
				continue
			}
			adopt, u.adopted[h.Name] = []step.Step{hactl(h, "node", "adopt-kubelet").does(step.WritesFiles)}, true
		}
		u.kubelets[h.Name] = u.version
		list = append(list, u.replaceKubelet(h, reason, adopt))
	}
	u.add(step.Stage{Name: "kubelet " + u.version, Pace: step.Rolling}, list...)
	if len(packaged) > 0 {
		u.skip("the upgrade stops before the kubelets of "+u.version,
			"a package has installed the kubelet on "+report.Names(packaged, report.Most),
			append([]string{
				"let hactl install the kubelets from now on: --adopt-kubelets",
				"or upgrade the package once the control plane has " + u.version + ", and apply again",
			}, kubeletunit.HowToInstall("", u.version)...)...)
	}
	return len(packaged) == 0
}

// replaceKubelet returns the task that gives a node the cluster's kubelet, after the steps that it needs for that.
func (u *upgrader) replaceKubelet(h spec.Host, reason string, first []step.Step) step.Task {
	args := append([]string{"node", "--kubelet", "--replace-kubelet"}, u.Spec.SourceFlags()...)
	replace := u.upgradeStep(h, args...).Also(step.VersionOf(step.ProgramAPIServer, ""), step.VersionOf(step.ProgramKubelet, ""))
	if max(len(u.kubelets), len(u.Nodes)) == 1 { // pods have nowhere to go
		return task(h, reason, append(first, replace)...)
	}
	return u.drained(h, reason, append(first, replace)...) // the command lifts the cordon
}

// checkSkew refuses a version that the kubelet of a node which the plan does not reach would not work with.
func (u *upgrader) checkSkew(version string) {
	var behind []string
	for _, n := range u.Now().Status.Nodes.Items {
		_, isReached := u.kubelets[n.Name]
		isOlder := view.IsExactVersion(n.Version) && release.Older(n.Version, version)
		staysBehind := !isReached && !u.HostNamed(n.Name).Absent
		if staysBehind && isOlder && !kubeletunit.Fits(n.Version, version) {
			behind = append(behind, n.Name+" ("+n.Version+")")
		}
	}
	if len(behind) > 0 {
		u.fail(faults.CodeUnsafe.Fault("the upgrade would leave kubelets too far behind "+version,
			errors.New("this run does not reach "+report.Names(behind, report.Most)),
			"first repair those nodes, or remove them", "or choose an earlier kubernetesVersion"))
	}
}
