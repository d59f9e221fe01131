package plan

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

// Apply returns the plan that makes the hosts what the file describes.
func Apply(s *spec.Spec, state *view.State, o Options) (*step.Plan, error) {
	moves := newBuilder(view.New(s, state, view.Relocate, o.consent()), o).findMoves()
	if len(moves) > 0 {
		return build(s, state, o, view.Relocate, func(b *builder) {
			b.Moves = moves
			b.relocate()
		})
	}
	return build(s, state, o, view.Converge, func(b *builder) {
		b.sparesBadWorkers = true
		b.checkOneEtcd()
		if !b.refused() {
			b.checkLost()
		}
		switch {
		case b.refused():
		case b.followDatastore():
		case state.Cluster != nil && b.widensPods():
			b.widenPods()
		case state.Cluster != nil:
			b.update()
		case len(b.joined(spec.ControlPlane)) > 0:
			b.failUnavailable()
		default:
			b.create()
		}
		b.awaitRemembered()
		b.prove()
		b.guardDrains()
	})
}

// create makes a cluster of bare hosts.
func (b *builder) create() {
	b.chooseFounder()
	if b.refused() {
		return
	}
	cluster := &b.Spec.Cluster
	if problems := append(cluster.InstallProblems(), b.Spec.Unbuildable...); len(problems) > 0 {
		b.fail(&config.InvalidError{Problems: problems})
	}
	b.prepare(cluster, b.newcomers())
	b.growEtcd()
	b.installBalancers()
	b.initialize()
	b.join(cluster, b.newcomers())
	b.restoreNodeDNS()
	b.addons(cluster)
	b.scheduleSnapshots()
	b.scheduleRenewal()
}

// update changes a running cluster. It adds before it removes, and restarts last.
func (b *builder) update() {
	cluster := *b.State.Cluster.Config // as it is after the stages so far
	b.skipSilent()
	b.noteDifferences()
	b.respectCARotation()
	newcomers := b.newcomers()
	b.prepare(&cluster, newcomers)
	b.checkMove()
	b.checkForeignMembers()
	b.removeLost() // a dead member blocks joins
	b.growEtcd()
	b.installBalancers()
	needsEndpoint := cluster.ControlPlaneEndpoint.IsZero() // before a second control plane can join
	if needsEndpoint {
		b.moveEndpoint(&cluster)
	}
	b.join(&cluster, newcomers)
	disrupted := b.withDisruptiveSettings()
	earlyAddons := func() {
		if len(disrupted) == 0 && !b.addonsMustWait(&cluster) { // they may need the hosts' new settings
			b.addons(&cluster)
		}
	}
	b.noteOldEndpoint(&cluster)
	earlyAddons()
	if !needsEndpoint && b.endpointLeaves(&cluster) {
		b.moveEndpoint(&cluster)
		earlyAddons() // before the previous endpoint goes away
	}
	b.noteCNIFiles(where(b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return h.Absent }))
	b.removeAbsentNodes()
	if !needsEndpoint {
		b.moveEndpoint(&cluster)
	}
	b.reloadFiles()
	b.moveEtcdIn()
	b.configure(&cluster)
	b.moveEtcdOut()
	b.followEncryption(&cluster)
	b.rollSettings(disrupted)
	b.updateSoftware()
	b.updateFlannel()
	b.addons(&cluster)
	b.removeAbsentServers()
	b.scheduleSnapshots()
	b.scheduleRenewal()
	b.upgrade()
	b.restoreNodeDNS()
	b.replaceOutdatedPods()
	if len(b.Stages) == 0 { // otherwise they may repair it, and the plan after the run has this
		b.Skipped = append(b.Skipped, view.DeadEndpoint(b.State.Cluster.Status)...)
	}
}

// chooseFounder picks the host for init. Any doubt that the cluster is new is a refusal.
func (b *builder) chooseFounder() {
	b.lead = b.Spec.Present(spec.ControlPlane)[0]
	began := func(h spec.Host) bool { return b.Facts(h).Unfinished && b.Facts(h).Journal == "init" }
	if interrupted := where(b.Present(spec.ControlPlane), began); len(interrupted) > 0 {
		b.lead = interrupted[0]
	}
	if !b.Stacked() && slices.ContainsFunc(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && b.Lost(h) }) {
		b.fail(noControlPlane("no control plane is left that others could join"))
		return
	}
	for _, h := range b.Spec.Hosts {
		switch f := b.Facts(h); {
		case b.State.Faults[h.Name] != nil:
			b.refusals.Add(h.Name, b.State.Faults[h.Name])
		case b.Silent(h):
			b.refusals.Add(h.Name, phases.CodeUnsafe.Fault("a cluster is created only if every host answers",
				errors.New(b.State.Silent[h.Name]), append(b.comeBack(h), "or remove "+h.Name+" from the file")...))
		case f == nil:
			b.fail(phases.CodeUsage.Fault("a cluster is created only if every host is asked", nil, "leave out --limit"))
		case !h.Role.IsNode(), h.Name == b.lead.Name && began(h):
		case len(f.Problems) > 0:
			b.refuse(h, "it may belong to a cluster: "+phases.Foreign(f.Problems[0]),
				"see there: "+advice.On(h.Name, "hactl node facts"))
		case !f.Bare() || f.CACertHash != "" && !b.getsCA(h):
			b.refuseOrphan(h)
		}
	}
}

// refuseOrphan refuses a node of a cluster that has no control plane in the file.
func (b *builder) refuseOrphan(h spec.Host) {
	const what = "it belongs to a cluster that has no control plane left"
	switch server := view.ServerOf(b.Facts(h).Kubelet.Server); {
	case !server.IsZero() && !b.isDirect(server) && server != b.EndpointOf(&b.Spec.Cluster):
		b.refuse(h, "it belongs to the cluster at "+server.String(), "remove "+h.Name+" from the file",
			"if that cluster is gone, first run there: "+advice.On(h.Name, "hactl reset --force"))
	case b.Stacked():
		b.refuse(h, what, "restore that cluster: hactl cluster recover --snapshot FILE", "or give it up: hactl cluster reset")
	default:
		b.refusals.Add(h.Name, noControlPlane(what))
	}
}

// noControlPlane is the refusal for a cluster whose data has outlasted all its control planes.
func noControlPlane(what string) error {
	return phases.CodeUnsafe.Fault(what, errors.New("the cluster's data is elsewhere, and a new control plane needs the old keys for it"),
		"follow these steps: hactl help cluster.md all-control-planes-are-lost")
}

// getsCA reports whether the CA on a host is one that the user supplies with the file.
func (b *builder) getsCA(h spec.Host) bool {
	return slices.ContainsFunc(b.Spec.FilesOf(h), func(f spec.File) bool {
		return f.To == b.Spec.Cluster.CertificatesDir+"/ca.crt" && b.Facts(h).Files[f.To] == f.SHA256
	})
}

func (b *builder) initialize() {
	input := b.encoded(kubeadm.EncodeInit(b.Spec.Init(b.lead)))
	create := hactl(b.lead, "init", "--config", "-", "--skip-token-print").does(step.AddsNode, step.AffectsPods)
	c := &b.Spec.Cluster
	about := fmt.Sprintf("Kubernetes %s at %s", c.Version, b.joinEndpoint(c))
	create = create.Changing(step.Change{Kind: step.Adds, What: "cluster " + c.Name, To: about})
	steps := append(b.etcdClientCredentials(b.lead), create.Reading(input))
	b.add(step.Stage{Name: "create", Pace: step.Serial, OnFailure: step.SpareWorkers}, task(b.lead, "there is no cluster yet", steps...))
	b.members[b.lead.Name] = true
}

// prepare gives all hosts hactl and their files, and new hosts the software for the cluster.
func (b *builder) prepare(cluster *config.Cluster, newNodes []spec.Host) {
	isNew := map[string]bool{}
	for _, h := range newNodes {
		isNew[h.Name] = true
	}
	lacksSoftware := func(h spec.Host) bool {
		f := b.Facts(h)
		return isNew[h.Name] || h.Role == spec.Etcd && f.Role == nodeinfo.None || h.Role == spec.LoadBalancer && !f.LoadBalancer.Installed
	}
	var problems []config.Problem
	for _, h := range where(b.Present(allRoles...), lacksSoftware) {
		problems = append(problems, where(b.Spec.Unjoinable[h.Name], func(p config.Problem) bool { return !slices.Contains(problems, p) })...)
	}
	if len(problems) > 0 {
		b.fail(&config.InvalidError{Problems: problems})
	}
	b.checkFitness(cluster, newNodes)
	b.checkPodRanges(cluster, newNodes)
	b.checkCNIFiles(newNodes)
	b.warnOfPublicNodes(newNodes)
	b.checkVirtualNetwork(where(b.Present(allRoles...), lacksSoftware))
	b.tryNetwork(lacksSoftware)
	b.Preliminary = len(b.Stages)
	var list []step.Task
	for _, h := range b.Present(allRoles...) {
		t := task(h, "hactl or a file is outdated", b.install(h)...)
		t.Steps = append(t.Steps, b.writeFiles(h)...)
		if lacksSoftware(h) {
			t.Reason, t.Steps = "new host", append(t.Steps, b.setUp(h, cluster)...)
			t.Steps = b.aheadOfCreation(h, append(t.Steps, b.pullFlannel(h, cluster)...))
		} else if changes := b.harmlessSettings(h); changes != "" {
			t.Reason, t.Steps = "the file changes "+changes, append(t.Steps, b.configureHost(h, b.Spec.Settings(h)).Changing(b.changesOfHost(h)...))
		}
		list = append(list, t)
	}
	b.add(step.Stage{Name: "prepare", Pace: step.Parallel, Prepares: true}, list...)
}

// aheadOfCreation completes the preparation of a control plane that joins a new cluster, which runs while
// the first control plane is created. Only the host's checks must have passed before that.
func (b *builder) aheadOfCreation(h spec.Host, steps []step.Step) []step.Step {
	if b.Intent != view.Converge || b.State.Cluster != nil || h.Role != spec.ControlPlane || h.Name == b.lead.Name || b.Spec.FromBundle {
		return steps
	}
	at := slices.IndexFunc(steps, func(s step.Step) bool { return s.Has(step.InstallsSoftware) })
	checks := command(h, steps[at].Command...).does(step.Reads).With("--dry-run").Reading(steps[at].Input).Titled("check the host")
	checks.Gate = true
	steps = slices.Insert(steps, at, checks)
	c := b.Spec.Init(h)
	if c.Node.PullPolicy == corev1.PullNever {
		return steps
	}
	pull := hactl(h, "config", "images", "pull", "--config", "-").does(step.PullsImages).As(step.Pull)
	return append(steps, pull.Reading(b.encoded(kubeadm.EncodeInit(c))))
}

func (b *builder) install(h spec.Host) []step.Step {
	if b.Facts(h).Installed {
		return nil
	}
	return []step.Step{action(h, step.Install).does(step.VersionOf(step.ProgramHactl, b.Facts(h).Offered.Version))}
}

// software returns node prepare, or the part of it that the arguments select.
func (b *builder) software(h spec.Host, cluster *config.Cluster, part ...string) step.Step {
	args := slices.Concat([]string{"node", "prepare"}, part, []string{"--role", string(h.Role), "--config", "-"})
	effect := step.WritesFiles
	if len(part) == 0 {
		effect = step.InstallsSoftware
		args = append(args, b.Spec.SourceFlags()...)
		if h.Role.IsNode() {
			args = append(args, b.Spec.SoftwareFlags()...)
		}
		if h.Role.IsNode() && b.Facts(h).HasLeftoverKubelet(cluster.Version) {
			args = append(args, "--replace-kubelet")
		}
		if h.Role.IsNode() && b.Spec.PodNetwork != "" { // the kernel must have what it needs
			args = append(args, "--pod-network", b.Spec.PodNetwork)
		}
		if mirror := b.Spec.Software.RegistryMirror; mirror != "" && h.Role.IsNode() {
			args = append(args, "--registry-mirror", mirror)
		}
	}
	c := b.Spec.Init(h)
	c.Cluster = *cluster
	if cluster.ControlPlaneEndpoint.IsZero() { // it gets the file's before any host joins
		c.Cluster.ControlPlaneEndpoint = b.Spec.Cluster.ControlPlaneEndpoint
		c.Cluster.LoadBalancer = b.Spec.Cluster.LoadBalancer
	}
	if h.Role == spec.Etcd {
		b.matchEtcdMembers(&c.Cluster)
	}
	return hactl(h, args...).does(effect).Reading(b.encoded(kubeadm.EncodeInit(c)))
}
