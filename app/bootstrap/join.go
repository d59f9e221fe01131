package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/autorenew"
	"github.com/hactl/hactl/phases/autosnapshot"
	"github.com/hactl/hactl/phases/claim"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/discovery"
	"github.com/hactl/hactl/phases/encryption"
	"github.com/hactl/hactl/phases/hardening"
	"github.com/hactl/hactl/phases/identity"
	"github.com/hactl/hactl/phases/kubeconfig"
	"github.com/hactl/hactl/phases/kubelet"
	"github.com/hactl/hactl/phases/loadbalancer"
	"github.com/hactl/hactl/phases/localbalancer"
	"github.com/hactl/hactl/phases/member"
	"github.com/hactl/hactl/phases/node"
	"github.com/hactl/hactl/phases/pki"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/preflight"
	"github.com/hactl/hactl/phases/prepare"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/ready"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/token"
)

// JoinInput is what Join needs from its caller.
type JoinInput struct {
	// Config has no defaults set yet.
	Config *config.JoinNode
	// Given is a ClusterConfiguration that came with the JoinConfiguration,
	// nil if there was none. It must match the cluster's.
	Given *config.Cluster
	// Warnings came up while the configuration was read.
	Warnings []string
	// Only and Skip are paths as users type them.
	Only, Skip []string
	// Shared is the cluster's shared secret, "" to join with what Config says.
	Shared config.Secret
	// Environ is the process's environment; proxy settings go from there to
	// the components.
	Environ []string
	// AllowDirs lists the directories outside that of the certificates to
	// which downloaded certificates may be written.
	AllowDirs []string
	// Prepare, if set, has a run of all phases install what the machine lacks.
	Prepare *Sources
	// WithNodeID appends the identity of this machine to its name.
	WithNodeID bool
	// Check ends a whole run with the proof that pods work on this node, if the cluster has a pod network.
	Check bool
}

// Joining is the data of one run of join: a task for each phase family.
type Joining struct {
	app.NodeTasks
	claim    claim.Join
	download publish.Task
	member   member.JoinTask
	spread   addons.Spread
	local    localbalancer.Task

	found *discovery.Found
	// noToken is why the kubelet cannot bootstrap with what is found.
	noToken error
}

// JoinPhases is join, from top to bottom. A worker has only some of them.
func JoinPhases() []phases.Phase[Joining] {
	return []phases.Phase[Joining]{
		phases.Lift(claim.JoinPhase(), func(s *Joining) *claim.Join { return &s.claim }),
		phases.Lift(preflight.JoinPhase(), func(s *Joining) *preflight.Task { return &s.Preflight }),
		phases.Lift(identity.KeepPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		phases.Lift(claim.JournalPhase(), func(s *Joining) *claim.Journal { return &s.Journal }),
		{
			Name:  "control-plane-prepare",
			Title: "prepare the files of a control plane",
			Phases: []phases.Phase[Joining]{
				phases.Lift(publish.DownloadPhase(), func(s *Joining) *publish.Task { return &s.download }),
				app.HideSubphases(phases.Lift(pki.JoinPhase(), func(s *Joining) *pki.Task { return &s.PKI })),
				app.HideSubphases(phases.Lift(kubeconfig.JoinPhase(), func(s *Joining) *kubeconfig.Task { return &s.Kubeconfig })),
				app.Hide(phases.Lift(hardening.FilesPhase(), (*Joining).HardeningTask)),
				app.HideSubphases(phases.Lift(controlPlanePhase(encryption.FetchPhase()), func(s *Joining) *app.NodeTasks { return &s.NodeTasks })),
			},
		},
		phases.Lift(datastore.Phase(), func(s *Joining) *datastore.Task { return &s.Datastore }),
		withRunningEtcd(phases.Lift(member.CheckPhase(), func(s *Joining) *member.JoinTask { return &s.member })),
		choosingBootstrap(phases.Lift(identity.CertificatePhase(), (*Joining).request)),
		choosingBootstrap(phases.Lift(kubelet.JoinStartPhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet })),
		withRunningEtcd(phases.Lift(member.JoinPhase(), func(s *Joining) *member.JoinTask { return &s.member })),
		phases.Lift(kubelet.BootstrapPhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet }),
		{
			Name:  "control-plane-join",
			Title: "make the node a control plane",
			Flags: []string{"patches"}, // as kubeadm has it
			Phases: []phases.Phase[Joining]{
				phases.Lift(token.KubeletClientPhase(), (*Joining).rightsTask),
				phases.Lift(node.MarkPhase(), func(s *Joining) *node.Task { return &s.Node }),
				app.Hide(phases.Lift(kubelet.FinalizePhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet })),
			},
		},
		phases.Lift(node.SocketPhase(), (*Joining).socketTask),
		phases.Lift(identity.RegisterPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		andThen(phases.Lift(ready.Phase(), func(s *Joining) *ready.Task { return &s.Ready }), func(s *Joining) { s.Endpoint.Start() }),
		app.BalancingPhase(func(s *Joining) *loadbalancer.OnNode { return &s.Balancing }, func(s *Joining) *kubeconfig.Task { return &s.Kubeconfig }),
		phases.Lift(autorenew.InstallPhase(), func(s *Joining) *autorenew.Setup { return &s.Renewal }),
		phases.Lift(autosnapshot.FollowPhase(), func(s *Joining) *autosnapshot.Setup { return &s.Snapshots }),
		phases.Lift(identity.ApproverPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		phases.Lift(hardening.KubeletPhase(), (*Joining).HardeningTask),
		phases.Lift(addons.SpreadPhase(), func(s *Joining) *addons.Spread { return &s.spread }),
		app.HideSubphases(phases.Lift(localbalancer.JoinPhase(), func(s *Joining) *localbalancer.Task { return &s.local })),
	}
}

// needsControlPlane refuses to run a phase alone that a worker does not have.
func needsControlPlane(list []phases.Phase[Joining], in JoinInput) error {
	for _, path := range in.Only {
		if in.Config.ControlPlane == nil && !phases.Needed(list, []string{path}, func(p *phases.Phase[Joining]) bool { return p.Worker }) {
			return phases.CodeUsage.Fault("phase "+path+" is for control planes", nil,
				"add --control-plane, or controlPlane to the JoinConfiguration")
		}
	}
	return nil
}

// choosingBootstrap calls chooseKubeletBootstrap once it is known whether this
// node can sign the kubelet's certificate.
func choosingBootstrap(p phases.Phase[Joining]) phases.Phase[Joining] {
	observe := p.Observe
	p.Observe = func(ctx context.Context, s *Joining) (phases.State, error) {
		if err := s.chooseKubeletBootstrap(ctx); err != nil {
			return phases.Missing, err
		}
		if s.Kubelet.Join.Bootstrap != nil && s.noToken != nil {
			return phases.Missing, s.noToken
		}
		return observe(ctx, s)
	}
	return p
}

// chooseKubeletBootstrap lets the kubelet bootstrap with the kubeconfig that
// discovery found, unless this node can sign its certificate with the cluster's
// CA.
func (s *Joining) chooseKubeletBootstrap(ctx context.Context) error {
	s.Kubelet.Join.Bootstrap = s.found.Kubeconfig
	if s.Kubelet.Join.Worker {
		return nil
	}
	can, err := kubeconfig.CanSign(ctx, &s.Kubeconfig)
	if can {
		s.Kubelet.Join.Bootstrap = nil
	}
	return err
}

// Join makes this node a worker or a further control plane of a cluster.
// Title gets the title of the run, notify its events.
func Join(ctx context.Context, a *app.App, in JoinInput, title func(string), notify func(phases.Event)) (*Joined, error) {
	list := JoinPhases()
	var warned warningLog
	notify = warned.record(notify)
	o, err := app.Options(list, in.Only, in.Skip, notify, a.Now)
	if err != nil {
		return nil, err
	}
	in.Only = o.Only
	if err := needsControlPlane(list, in); err != nil {
		return nil, err
	}
	shared, err := in.share()
	if err != nil {
		return nil, err
	}
	m, err := a.Begin(ctx, in.Config.DryRun, app.Command("hactl join", in.Only))
	if err != nil {
		return nil, err
	}
	defer m.Close()
	preparing, err := newPreparation(m, in.Prepare, in.Environ)
	if err != nil {
		return nil, err
	}
	j := &joiner{Machine: m, in: in, shared: shared}
	if err := j.complete(ctx); err != nil {
		return nil, err
	}
	if len(in.Only) == 0 {
		title("join of " + in.Config.Node.Name + " as " + j.role() + dryRunMark(in.Config.DryRun))
	}
	for _, w := range in.Warnings {
		notify(m.Warning(w))
	}
	if !j.worker() {
		m.WarnOfHiddenProxies(in.Environ, notify)
	}
	if len(in.Only) == 0 && !in.Config.DryRun && !slices.Contains(o.Skip, "preflight") {
		if err := preflight.RequireRoot(ctx, m.Host, in.Config.Node.IgnorePreflight); err != nil {
			return nil, err
		}
	}
	if err := j.locateCluster(ctx, notify); err != nil {
		return nil, err
	}
	s, err := j.tasks(ctx, notify)
	if err != nil {
		return nil, err
	}
	defer s.PKI.Keys.Close()
	defer s.Endpoint.Stop()
	reportDisk := func(func(phases.Event)) {}
	role := prepare.Worker
	if !j.worker() {
		role = prepare.ControlPlane
		reportDisk = measureDisk(ctx, m, j.config, in.Only)
	}
	preparing.configure(j.config, role)
	preparing.precede(o)
	if err := runPrepared(ctx, preparing, Configured(j.list(list), &s.NodeTasks, in.Only), s, &s.NodeTasks, o); err != nil {
		return nil, warned.explain(err)
	}
	if preparing.endsDryRun() {
		j.in.Only = []string{prepare.Phase().Name}
		return j.result(ctx, s)
	}
	reportDisk(notify)
	s.Endpoint.Report(notify)
	if err := m.NotePatches(ctx, in.Only, in.Config.PatchesDir); err != nil {
		return nil, err
	}
	if j.Files == nil && len(o.Only) == 0 {
		api := j.DialAPI(j.Host, "", []string{nodefiles.Conf("kubelet.conf")})
		if err := rollout.Joined(ctx, api, wait.Prompt, j.config.Node.Name); err != nil {
			notify(phases.Event{Kind: phases.Warning, Reason: "status may say that this node has an earlier configuration: " + err.Error()})
		}
	}
	r, err := j.result(ctx, s)
	if err == nil {
		err = j.joinPodNetwork(ctx, a, preparing, o, r)
	}
	if err == nil {
		err = proveStart(ctx, m, &s.Ready, &j.config.Node, o)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// list leaves out the phases that this run has no use for: those of control planes on a
// worker, the local balancer where none is wanted and, in a dry run, those that need the node
// in the cluster.
func (j *joiner) list(all []phases.Phase[Joining]) []phases.Phase[Joining] {
	dry := j.in.Config.DryRun
	local := j.worker() && j.config.Cluster.APIBalancer == config.LocalBalancer || len(j.in.Only) > 0
	return slices.DeleteFunc(all, func(p phases.Phase[Joining]) bool {
		return j.worker() && !p.Worker ||
			!j.worker() && p.Name == node.SocketPhase().Name ||
			dry && p.Name == addons.SpreadPhase().Name ||
			(dry || !local) && p.Name == localbalancer.JoinPhase().Name
	})
}
