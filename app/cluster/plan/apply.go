package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// applier plans hactl cluster apply. Its methods create and update have the order of the stages.
type applier struct {
	*builder
	// addonsDone says that the plan has the stages for charts and manifests.
	addonsDone bool
}

// Apply returns the plan that makes the hosts what the file describes.
func Apply(s *spec.Spec, state *view.State, o Options) (*step.Plan, error) {
	finder := &relocator{newBuilder(view.New(s, state, view.Relocate, o.consent()), o)}
	if moves := finder.findMoves(); len(moves) > 0 {
		return build(s, state, o, view.Relocate, func(b *builder) {
			r := &relocator{b}
			r.Moves = moves
			r.plan()
		})
	}
	return build(s, state, o, view.Converge, func(b *builder) {
		a := &applier{builder: b}
		a.plan()
	})
}

func (a *applier) plan() {
	a.sparesBadWorkers = true
	a.checkOneEtcd()
	if !a.refused() {
		a.checkLost()
	}
	if !a.refused() {
		a.checkForgottenPorts()
	}
	switch {
	case a.refused():
	case a.followDatastore():
	case a.State.Cluster != nil && a.widensPods():
		a.widenPods()
	case a.State.Cluster != nil:
		a.update()
	case len(a.joined(spec.ControlPlane)) > 0:
		a.failUnavailable()
	default:
		a.create()
	}
	a.awaitRemembered()
	a.prove()
	a.guardDrains()
}

// create makes a cluster of bare hosts.
func (a *applier) create() {
	a.chooseFounder()
	if a.refused() {
		return
	}
	cluster := &a.Spec.Cluster
	if problems := slices.Concat(cluster.InstallProblems(), a.Spec.Unbuildable, a.probeProblems()); len(problems) > 0 {
		a.fail(&config.InvalidError{Problems: problems})
	}
	a.prepare(cluster, a.newcomers())
	a.growEtcd()
	a.installBalancers()
	a.initialize()
	a.join(cluster, a.newcomers())
	a.restoreNodeDNS()
	a.addons(cluster)
	a.scheduleSnapshots()
	a.scheduleRenewal()
}

// update changes a running cluster. It adds before it removes, and restarts last.
func (a *applier) update() {
	cluster := *a.State.Cluster.Config // as it is after the stages so far
	removal := &remover{applier: a}
	etcdMove := &etcdMover{a}
	software := &softwareUpdater{a.builder}

	a.skipSilent()
	a.noteDifferences()
	a.respectCARotation()
	a.checkLeavingBalancers()
	newcomers := a.newcomers()
	a.prepare(&cluster, newcomers)
	etcdMove.checkMove()
	removal.checkForeignMembers()
	a.recordLost()
	removal.removeLost() // a dead member blocks joins
	a.growEtcd()
	a.installBalancers()
	needsEndpoint := cluster.ControlPlaneEndpoint.IsZero() // before a second control plane can join
	if needsEndpoint {
		a.moveEndpoint(&cluster)
	}
	a.join(&cluster, newcomers)
	disrupted := a.withDisruptiveSettings()
	earlyAddons := func() {
		if len(disrupted) == 0 && !a.addonsMustWait(&cluster) { // they may need the hosts' new settings
			a.addons(&cluster)
		}
	}
	a.noteOldEndpoint(&cluster)
	earlyAddons()
	if !needsEndpoint && a.endpointLeaves(&cluster) {
		a.moveEndpoint(&cluster)
		earlyAddons() // before the previous endpoint goes away
	}
	a.noteCNIFiles(where(a.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return h.Absent }))
	removal.removeAbsentNodes()
	if !needsEndpoint {
		a.moveEndpoint(&cluster)
	}
	a.reloadFiles()
	etcdMove.moveEtcdIn()
	a.configure(&cluster)
	etcdMove.moveEtcdOut()
	a.followEncryption(&cluster)
	a.rollSettings(disrupted)
	software.updateSoftware()
	software.updateFlannel()
	a.addons(&cluster)
	software.guardAddedServices()
	removal.removeAbsentServers()
	removal.wipeRemoved()
	a.scheduleSnapshots()
	a.scheduleRenewal()
	a.upgrade()
	a.restoreNodeDNS()
	a.replaceOutdatedPods()
	a.switchPolicies()
	if len(a.Stages) == 0 { // otherwise they may repair it, and the plan after the run has this
		a.Skipped = append(a.Skipped, view.DeadEndpoint(a.State.Cluster.Status)...)
	}
}

// newcomers returns the hosts that have yet to become nodes, and can do so now.
func (a *applier) newcomers() []spec.Host {
	return where(a.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return !a.members[h.Name] && (h.Role == spec.Worker || !a.blocked("the join of "+h.Name))
	})
}

// noteDifferences names what differs from the file, and stays so.
func (a *applier) noteDifferences() {
	a.Notes = append(a.Notes, Unready(a.State.Cluster.Status)...)
	if len(a.Spec.Kept) > 0 {
		a.note("because of keep, these stay as they are, and new hosts do not get them: %s", strings.Join(a.Spec.Kept, ", "))
	}
	if !a.mayGetPodNetwork() {
		a.note("nodes need a pod network: set podNetwork to flannel, or to the name of a chart")
	}
	for _, h := range a.Spec.Hosts {
		if !h.Absent && a.Facts(h).Joined() {
			a.noteMaintenance(h)
			for _, p := range a.Spec.Unjoinable[h.Name] {
				a.note("%s could not join again: %s", h.Name, p.What)
			}
		}
	}
	if unlisted := a.unlisted(); len(unlisted) > 0 {
		a.note("left alone, because the file does not list them: %s", report.Names(unlisted, report.Most))
	}
}

func (a *applier) noteMaintenance(h spec.Host) {
	node := a.State.Cluster.Nodes[h.Name]
	if a.Facts(h).ResumePending {
		a.note("%s has not been resumed after a reboot: hactl cluster reboot --if-needed", h.Name)
	} else if drain.Pending(&node) && a.Facts(h).Files[nodeinfo.UpdateFile] == "" {
		a.note("%s is still drained; to end that: %s", h.Name, advice.On(h.Name, "hactl node resume"))
	}
}

// respectCARotation reminds Apply's user of a rotation, and refuses etcd hosts that would miss it.
// Nodes refuse their own commands.
func (a *applier) respectCARotation() {
	if a.rotation(rotation.CA) == nil {
		return
	}
	a.note("a CA rotation is under way: hactl cluster rotate-ca --status")
	for _, h := range a.Present(spec.Etcd) {
		if a.Facts(h).Role == nodeinfo.None {
			a.refuse(h, "etcd cannot grow during a CA rotation", "first: hactl cluster rotate-ca --finish")
		}
	}
}

// followEncryption makes encryption at rest what the file says. Only an explicit false turns it off.
func (a *applier) followEncryption(from *config.Cluster) {
	to := a.wanted(from)
	var action EncryptionAction
	var due bool
	switch mode := atrest.ModeOf(to); {
	case to.WantsEncryption():
		action = EnableEncryption
		due = mode == atrest.Disabled
	case a.Spec.Cluster.SecretsEncryption == config.Off:
		action = DisableEncryption
		due = mode == atrest.Enabled
	}
	if r := a.rotation(rotation.Encryption); r != nil {
		due = slices.Contains(r.Command, string(action))
		if !due {
			a.skip("a change of encryption at rest is unfinished", "the file does not ask for it",
				"run the same hactl cluster encryption command again")
		}
	}
	if due && !a.blocked("the change of encryption at rest") {
		a.changeEncryption(EncryptionChange{Action: action}, "the file asks for it")
	}
}

// replaceOutdatedPods finishes the rollouts of hactl's DaemonSets that wait for bad nodes.
func (a *applier) replaceOutdatedPods() {
	var stalled string
	for _, pods := range a.Now().Status.OutdatedPods {
		what := textfile.Foreign("the pods of " + pods.DaemonSet + " are outdated on " + report.Names(pods.Nodes, report.Most))
		if pods.Stalled {
			stalled = cmp.Or(stalled, what)
		} else {
			a.note("%s; Kubernetes is replacing them", what)
		}
	}
	if stalled != "" && !a.blocked("the replacement of outdated pods") {
		replace := hactl(a.lead, "upgrade", "node", "phase", "addon").does(step.AffectsPods)
		a.add(step.Stage{Name: "replace outdated pods", Summary: "replace outdated pods of DaemonSets", Pace: step.Serial},
			task(a.lead, stalled, replace))
	}
}
