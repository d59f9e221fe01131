package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane/encryption"
	"github.com/hactl/hactl/phases/controlplane/hardening"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/phases/upgrade/rollout"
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
	program  units.Machine

	found *discovery.Found
	// noToken is why the kubelet cannot bootstrap with what is found.
	noToken error
}

// JoinPhases is join, from top to bottom. A worker has only some of them.
func JoinPhases() []workflow.Phase[Joining] {
	return []workflow.Phase[Joining]{
		workflow.Lift(claim.JoinPhase(), func(s *Joining) *claim.Join { return &s.claim }),
		workflow.Lift(preflight.JoinPhase(), func(s *Joining) *preflight.Task { return &s.Preflight }),
		workflow.Lift(identity.KeepPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		workflow.Lift(claim.JournalPhase(), func(s *Joining) *claim.Journal { return &s.Journal }),
		{
			Name:  "control-plane-prepare",
			Title: "prepare the files of a control plane",
			Phases: []workflow.Phase[Joining]{
				workflow.Lift(publish.DownloadPhase(), func(s *Joining) *publish.Task { return &s.download }),
				app.HideSubphases(workflow.Lift(pki.JoinPhase(), func(s *Joining) *pki.Task { return &s.PKI })),
				app.HideSubphases(workflow.Lift(kubeconfig.JoinPhase(), func(s *Joining) *kubeconfig.Task { return &s.Kubeconfig })),
				app.Hide(workflow.Lift(hardening.FilesPhase(), (*Joining).HardeningTask)),
				app.HideSubphases(workflow.Lift(controlPlanePhase(encryption.FetchPhase()), func(s *Joining) *app.NodeTasks { return &s.NodeTasks })),
			},
		},
		workflow.Lift(datastore.Phase(), func(s *Joining) *datastore.Task { return &s.Datastore }),
		withRunningEtcd(workflow.Lift(member.CheckPhase(), func(s *Joining) *member.JoinTask { return &s.member })),
		choosingBootstrap(workflow.Lift(identity.CertificatePhase(), (*Joining).request)),
		choosingBootstrap(workflow.Lift(kubelet.JoinStartPhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet })),
		withRunningEtcd(workflow.Lift(member.JoinPhase(), func(s *Joining) *member.JoinTask { return &s.member })),
		workflow.Lift(units.ProgramPhase(), func(s *Joining) *units.Machine { return &s.program }),
		workflow.Lift(kubelet.BootstrapPhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet }),
		{
			Name:  "control-plane-join",
			Title: "make the node a control plane",
			Flags: []string{"patches"}, // as kubeadm has it
			Phases: []workflow.Phase[Joining]{
				workflow.Lift(token.KubeletClientPhase(), (*Joining).rightsTask),
				workflow.Lift(marknode.MarkPhase(), func(s *Joining) *marknode.Task { return &s.Node }),
				app.Hide(workflow.Lift(kubelet.FinalizePhase(), func(s *Joining) *kubelet.Task { return &s.Kubelet })),
			},
		},
		workflow.Lift(marknode.SocketPhase(), (*Joining).socketTask),
		workflow.Lift(identity.RegisterPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		andThen(workflow.Lift(ready.Phase(), func(s *Joining) *ready.Task { return &s.Ready }), func(s *Joining) { s.Endpoint.Start() }),
		app.BalancingPhase(func(s *Joining) *loadbalancer.OnNode { return &s.Balancing }, func(s *Joining) *kubeconfig.Task { return &s.Kubeconfig }),
		workflow.Lift(autorenew.InstallPhase(), func(s *Joining) *autorenew.Setup { return &s.Renewal }),
		workflow.Lift(autosnapshot.FollowPhase(), func(s *Joining) *autosnapshot.Setup { return &s.Snapshots }),
		workflow.Lift(identity.ApproverPhase(), func(s *Joining) *identity.Task { return &s.Identity }),
		workflow.Lift(hardening.KubeletPhase(), (*Joining).HardeningTask),
		workflow.Lift(addons.SpreadPhase(), func(s *Joining) *addons.Spread { return &s.spread }),
		app.HideSubphases(workflow.Lift(localbalancer.JoinPhase(), func(s *Joining) *localbalancer.Task { return &s.local })),
	}
}

// needsControlPlane refuses to run a phase alone that a worker does not have.
func needsControlPlane(list []workflow.Phase[Joining], in JoinInput) error {
	for _, path := range in.Only {
		if in.Config.ControlPlane == nil && !workflow.Needed(list, []string{path}, func(p *workflow.Phase[Joining]) bool { return p.Worker }) {
			return faults.CodeUsage.Fault("phase "+path+" is for control planes", nil,
				"add --control-plane, or controlPlane to the JoinConfiguration")
		}
	}
	return nil
}

// choosingBootstrap calls chooseKubeletBootstrap once it is known whether this
// node can sign the kubelet's certificate.
func choosingBootstrap(p workflow.Phase[Joining]) workflow.Phase[Joining] {
	observe := p.Observe
	p.Observe = func(ctx context.Context, s *Joining) (workflow.State, error) {
		if err := s.chooseKubeletBootstrap(ctx); err != nil {
			return workflow.Missing, err
		}
		if s.Kubelet.Join.Bootstrap != nil && s.noToken != nil {
			return workflow.Missing, s.noToken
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
func Join(ctx context.Context, a *app.App, in JoinInput, title func(string), notify func(workflow.Event)) (*Joined, error) {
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
	reportDisk := func(func(workflow.Event)) {}
	role := prepare.Worker
	if !j.worker() {
		role = prepare.ControlPlane
		reportDisk = measureDisk(ctx, m, j.config, in.Only)
	}
	preparing.configure(j.config, role)
	preparing.precede(o)
	j.holdComponents(ctx, s, o)
	s.program = servicesAhead(m, &s.NodeTasks, o)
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
	if in.Config.RenewCertificates == config.Off && len(o.Only) == 0 { // the cluster stores no choice of one node
		if err := unasked.NoteDeclined(ctx, m.Host, defaults.Renewal); err != nil {
			return nil, err
		}
	}
	if j.Files == nil && len(o.Only) == 0 {
		api := j.DialAPI(j.Host, "", []string{nodefiles.Conf("kubelet.conf")})
		if err := rollout.Joined(ctx, api, wait.Prompt, j.config.Node.Name); err != nil {
			notify(workflow.Event{Kind: workflow.Warning, Reason: "status may say that this node has an earlier configuration: " + err.Error()})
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
func (j *joiner) list(all []workflow.Phase[Joining]) []workflow.Phase[Joining] {
	dry := j.in.Config.DryRun
	local := j.worker() && j.config.Cluster.APIBalancer == config.LocalBalancer || len(j.in.Only) > 0
	return slices.DeleteFunc(all, func(p workflow.Phase[Joining]) bool {
		return j.worker() && !p.Worker ||
			!j.worker() && p.Name == marknode.SocketPhase().Name ||
			dry && p.Name == addons.SpreadPhase().Name ||
			(dry || !local) && p.Name == localbalancer.JoinPhase().Name
	})
}
