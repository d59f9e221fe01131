// Package bootstrap has the use cases that make a node: hactl init and join. It
// also lists and pulls the images of a control plane.
package bootstrap

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/joincommand"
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
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/patch"
)

// InitInput is what Init needs from its caller.
type InitInput struct {
	// Config has no defaults set yet.
	Config *config.Init
	// Warnings came up while the configuration was read.
	Warnings []string
	// Kubeconfig is an administrator's kubeconfig file, "" for the one that
	// init makes.
	Kubeconfig string
	// KubeconfigDir is where phase kubeconfig writes, "" for /etc/kubernetes.
	KubeconfigDir string
	UploadCerts   bool
	// AllowEtcdData lets init begin on an external etcd that holds data.
	AllowEtcdData bool
	// Shared is the secret with which other nodes join.
	Shared app.SharedSecret
	// Prepare, if set, has a run of all phases install what the machine lacks.
	Prepare *Sources
	// PodNetwork is "flannel", or "" to install none.
	PodNetwork string
	// FlannelVersion is "" for the default.
	FlannelVersion string
	// Routes says who may route to flannel's pods; see vxlanguard.Routes.
	Routes string
	// Policies says whether the pod network enforces NetworkPolicies. PostponePolicies leaves that unset, without the default.
	Policies         podnetwork.Policies
	PostponePolicies bool
	// Check ends a whole run that installs a pod network with the proof that pods work on this node.
	Check bool
	// WithNodeID appends the identity of this machine to its name.
	WithNodeID bool
	// HideToken and HideKey keep the secrets out of the result.
	HideToken, HideKey bool
	// Only and Skip are paths as users type them.
	Only, Skip []string
	// SetFlags lists the flags that the user set. When a phase runs alone, every
	// other setting is read from the cluster if there is one. Nil means that
	// Config is complete, as read from a file.
	SetFlags []string
	// Environ is the process's environment; proxy settings go from there to
	// the components.
	Environ []string

	// Saved is the journal of the node whose snapshot is restored: this one gets its
	// patches, and CAs from the snapshot.
	Saved *nodefiles.Record

	// sharedToken is derived from Shared.
	sharedToken config.Token
	// Moves says that the data moves to the datastore in Config.
	Moves bool
}

// Initial is the data of one run of init: a task for each phase family.
type Initial struct {
	app.NodeTasks
	claim   claim.Init
	Member  member.Task
	Publish publish.Task
	token   token.Task
	share   token.Share
	Addons  addons.Task
	join    joincommand.Task
	rollout rollout.Task
	program units.Machine
}

// InitPhases is init, from top to bottom.
func InitPhases() []workflow.Phase[Initial] {
	return []workflow.Phase[Initial]{
		workflow.Lift(claim.InitPhase(), func(s *Initial) *claim.Init { return &s.claim }),
		workflow.Lift(preflight.InitPhase(), func(s *Initial) *preflight.Task { return &s.Preflight }),
		workflow.Lift(identity.KeepPhase(), func(s *Initial) *identity.Task { return &s.Identity }),
		workflow.Lift(claim.JournalPhase(), func(s *Initial) *claim.Journal { return &s.Journal }),
		workflow.Lift(pki.Phase(), func(s *Initial) *pki.Task { return &s.PKI }),
		workflow.Lift(kubeconfig.Phase(), func(s *Initial) *kubeconfig.Task { return &s.Kubeconfig }),
		workflow.Lift(member.Phase(), func(s *Initial) *member.Task { return &s.Member }),
		workflow.Lift(datastore.Phase(), func(s *Initial) *datastore.Task { return &s.Datastore }),
		workflow.Lift(hardening.FilesPhase(), (*Initial).HardeningTask),
		workflow.Lift(controlPlanePhase(encryption.CreatePhase()), func(s *Initial) *app.NodeTasks { return &s.NodeTasks }),
		workflow.Lift(kubelet.StartPhase(), func(s *Initial) *kubelet.Task { return &s.Kubelet }),
		workflow.Lift(units.ProgramPhase(), func(s *Initial) *units.Machine { return &s.program }),
		andThen(workflow.Lift(ready.Phase(), func(s *Initial) *ready.Task { return &s.Ready }), func(s *Initial) { s.Endpoint.Start() }),
		unchangedPhase(),
		uploadConfigPhase(),
		app.BalancingPhase(func(s *Initial) *loadbalancer.OnNode { return &s.Balancing }, func(s *Initial) *kubeconfig.Task { return &s.Kubeconfig }),
		workflow.Lift(publish.CertsPhase(), func(s *Initial) *publish.Task { return &s.Publish }),
		workflow.Lift(marknode.MarkPhase(), func(s *Initial) *marknode.Task { return &s.Node }),
		workflow.Lift(identity.RegisterPhase(), func(s *Initial) *identity.Task { return &s.Identity }),
		workflow.Lift(token.Phase(), func(s *Initial) *token.Task { return &s.token }),
		workflow.Lift(token.SharePhase(), func(s *Initial) *token.Share { return &s.share }),
		workflow.Lift(kubelet.FinalizePhase(), func(s *Initial) *kubelet.Task { return &s.Kubelet }),
		workflow.Lift(addons.Phase(), func(s *Initial) *addons.Task { return &s.Addons }),
		workflow.Lift(podnetwork.Phase(), func(s *Initial) *podnetwork.Task { return &s.PodNetwork }),
		workflow.Lift(autorenew.InstallPhase(), func(s *Initial) *autorenew.Setup { return &s.Renewal }),
		workflow.Lift(autosnapshot.InstallPhase(), func(s *Initial) *autosnapshot.Setup { return &s.Snapshots }),
		workflow.Lift(identity.ApproverPhase(), func(s *Initial) *identity.Task { return &s.Identity }),
		workflow.Lift(hardening.KubeletPhase(), (*Initial).HardeningTask),
		workflow.Lift(joincommand.Phase(), (*Initial).joinTask),
	}
}

// unchangedPhase is that of the rollout. Data from elsewhere may have a record of changes.
func unchangedPhase() workflow.Phase[Initial] {
	p := workflow.Lift(rollout.UnchangedPhase(), func(s *Initial) *rollout.Task { return &s.rollout })
	p.Skip = func(s *Initial) string {
		if s.rollout.API == nil {
			return "the configuration comes with the data"
		}
		return ""
	}
	return p
}

// joinTask takes over what earlier phases of the run have made.
func (s *Initial) joinTask() *joincommand.Task {
	s.join.CertificateKey = s.Publish.Key
	return &s.join
}

// Init makes this node the first control plane of a new cluster. Title
// gets the title of the run, notify its events. The result is nil when only one
// phase ran that has none.
func Init(ctx context.Context, a *app.App, in InitInput, title func(string), notify func(workflow.Event)) (*InitResult, error) {
	list := InitPhases()
	var warned warningLog
	notify = warned.record(notify)
	o, err := app.Options(list, in.Only, in.Skip, notify, a.Now)
	if err != nil {
		return nil, err
	}
	in.Only = o.Only
	if err := in.share(ctx, a); err != nil {
		return nil, err
	}
	if err := in.choosePodNetwork(); err != nil {
		return nil, err
	}
	skipAddons(in.Config, o.Skip)
	m, err := a.Begin(ctx, in.Config.DryRun, app.Command("hactl init", in.Only))
	if err != nil {
		return nil, err
	}
	var timer autosnapshot.Setup
	defer a.BeginSnapshot(ctx, &timer) // once the lock is free
	defer m.Close()
	preparing, err := newPreparation(m, in.Prepare, in.Environ)
	if err != nil {
		return nil, err
	}
	s, err := Prepare(ctx, m, in, notify)
	if err != nil {
		return nil, err
	}
	defer s.PKI.Keys.Close()
	if len(in.Only) == 0 {
		title("init of " + in.Config.Node.Name + " (" + in.Config.Local.Address.String() + "), Kubernetes " + in.Config.Cluster.Version + dryRunMark(in.Config.DryRun))
	}
	for _, w := range warnings(in) {
		notify(m.Warning(w))
	}
	m.WarnOfHiddenProxies(in.Environ, notify)
	defer s.Endpoint.Stop()
	if err := checkVirtualNetwork(m, in, o); err != nil {
		return nil, err
	}
	if err := checkTokenAlone(ctx, m, in); err != nil {
		return nil, err
	}
	reportDisk := measureDisk(ctx, m, in.Config, in.Only)
	preparing.configure(in.Config, prepare.ControlPlane)
	preparing.precede(o)
	if preparing != nil {
		preparing.task.Flannel = s.PodNetwork.Wanted
		preparing.task.Policies = s.PodNetwork.ExpectsController(ctx)
	}
	s.program = servicesAhead(m, &s.NodeTasks, o)
	if err := runPrepared(ctx, preparing, Configured(list, &s.NodeTasks, in.Only), s, &s.NodeTasks, o); err != nil {
		return nil, warned.explain(err)
	}
	if preparing.endsDryRun() {
		in.Only = []string{prepare.Phase().Name}
		return Result(ctx, m, in, s)
	}
	if !in.Config.DryRun {
		timer = s.Snapshots
	}
	reportDisk(notify)
	s.Endpoint.Report(notify)
	if len(in.Only) == 0 && !in.Config.DryRun {
		usercopy.Warn(ctx, m.Host, m.Now(), notify)
	}
	if err := m.NotePatches(ctx, in.Only, in.Config.PatchesDir); err != nil {
		return nil, err
	}
	if err := proveStart(ctx, m, &s.Ready, &in.Config.Node, o); err != nil {
		return nil, err
	}
	r, err := Result(ctx, m, in, s)
	if err == nil && s.PodNetwork.Wanted && wantsCheck(in.Check, m, o) {
		if r.Check, err = checkNode(ctx, a, in.Config, notify); err != nil {
			return nil, err
		}
	}
	return r, err
}

// Prepare makes the configuration whole and the tasks of it. It changes
// nothing on the machine.
func Prepare(ctx context.Context, m *app.Machine, in InitInput, notify func(workflow.Event)) (*Initial, error) {
	if err := m.LoadJournal(ctx); err != nil {
		return nil, err
	}
	if m.Record == nil && in.Saved != nil {
		m.Record = &nodefiles.Record{Patches: in.Saved.Patches}
	}
	if !in.Moves {
		ignored, err := keepDatastore(ctx, m, &in.Config.Cluster)
		if err != nil {
			return nil, err
		}
		for _, w := range ignored {
			notify(m.Warning(w))
		}
	}
	completeAlone(ctx, m, in, notify)
	if err := identify(ctx, m, &in.Config.Node, in.WithNodeID); err != nil {
		return nil, err
	}
	if err := disableProfiling(ctx, m, &in.Config.Cluster); err != nil {
		return nil, err
	}
	chooseAddress(ctx, m, in.Config)
	err := m.CompleteInit(ctx, in.Config, func(label string) (string, error) { return initVersion(ctx, m, in, label, notify) })
	if err != nil {
		return nil, err
	}
	if err := in.checkVersion(); err != nil {
		return nil, err
	}
	in.addProfile()
	for _, warning := range failover.Warnings(&in.Config.Cluster) {
		notify(m.Warning(warning))
	}
	in.Config.ShareTimeout()
	for _, t := range in.Config.Tokens {
		m.Secrets = append(m.Secrets, t.Value)
	}
	m.Secrets = append(m.Secrets, in.Config.CertificateKey)
	if err := connect(ctx, m, in); err != nil {
		return nil, err
	}
	var set *patch.Set
	if workflow.Needed(InitPhases(), in.Only, patches[Initial]) {
		if set, err = m.Patches(ctx, in.Config.PatchesDir, notify); err != nil {
			return nil, err
		}
	}
	record, err := claim.RecordInit(in.Config, m.PatchFiles)
	known := ""
	if err == nil {
		known, err = keepChanges(ctx, m, in, notify)
	}
	if err != nil {
		return nil, err
	}
	if err := chooseEncryption(ctx, m, in); err != nil {
		return nil, err
	}
	s := initial(ctx, m, in)
	s.Encryption = encryption.Setup{Files: m.Host, API: m.API, Cluster: &in.Config.Cluster}
	s.patch(set)
	s.claim.Now = record
	if !in.Moves && in.Saved == nil {
		s.rollout = rollout.Task{API: m.API, Limit: in.Config.Timeouts.KubernetesAPI, ID: known}
	}
	if len(in.Only) > 0 {
		return s, judgeOnly(ctx, m, in, s, notify)
	}
	s.Journal.Record = s.claim.Now
	s.Journal.Record.KubeletFlags = s.Kubelet.FlagsFile()
	s.Endpoint = endpointCheck(ctx, m, in.Config)
	s.Preflight.AlreadyInitialised = func(context.Context) (bool, error) { return s.claim.Resumed, nil }
	return s, nil
}

// keepChanges takes the configuration that the cluster has, if that has changed since this node made
// the cluster: the same init again must not take it back. It returns the ID of the change.
func keepChanges(ctx context.Context, m *app.Machine, in InitInput, notify func(workflow.Event)) (id string, err error) {
	whole := len(in.Only) == 0 && !in.Moves && in.Saved == nil
	if !whole || m.Record == nil || m.Record.Use != nodefiles.UseInit || staticpods.ServerURL(ctx, m.Host) == "" {
		return "", nil
	}
	limit := app.AnswerLimit
	if conf, err := nodefiles.ReadKubeconfig(ctx, m.Host, nodefiles.Conf("kubelet.conf")); err == nil && conf.User != nil && conf.User.ClientCertificate != "" {
		limit = in.Config.Timeouts.KubernetesAPI // it has worked: kubelet-finalize comes later
	}
	latest, err := rollout.Read(ctx, m.API, limit)
	if err != nil || latest.ID == "" { // it may not run yet; see unchangedPhase
		return "", ctx.Err()
	}
	cluster, err := m.Fetch(ctx, in.Config.Local.URL())
	if err != nil {
		return "", err
	}
	notify(m.Warning("the configuration of the cluster has changed since its init, and stays; to change it: hactl apply"))
	in.Config.Cluster = *cluster
	return latest.ID, m.CompleteInit(ctx, in.Config, func(label string) (string, error) { return initVersion(ctx, m, in, label, notify) })
}

// judgeOnly judges what phases that run alone, without preflight, write for a
// component.
func judgeOnly(ctx context.Context, m *app.Machine, in InitInput, s *Initial, notify func(workflow.Event)) error {
	writes := func(p *workflow.Phase[Initial]) bool { return p.Patches && p.Version }
	if slices.Contains(in.Only, "preflight") || !workflow.Needed(InitPhases(), in.Only, writes) {
		return nil
	}
	err := m.JudgeAlone(ctx, &s.NodeTasks, in.Config, &s.Member, notify)
	if err != nil {
		s.PKI.Keys.Close()
	}
	return err
}

// needsVersion says whether a phase runs that needs the Kubernetes version.
func (in InitInput) needsVersion() bool {
	return workflow.Needed(InitPhases(), in.Only, func(p *workflow.Phase[Initial]) bool { return p.Version })
}

// initVersion is the version behind a label: what an earlier run took it for,
// or what the release server says, which only those phases ask for that
// need it.
func initVersion(ctx context.Context, m *app.Machine, in InitInput, label string, notify func(workflow.Event)) (string, error) {
	if recorded := claim.RecordedVersion(m.Record, label); recorded != "" {
		return recorded, nil
	}
	if !in.needsVersion() {
		return release.Nearest(label).Version, nil
	}
	return m.Version(ctx, label, notify)
}

// warnings are those that came up while the configuration was read, and what
// else can be said now that the machine is known.
func warnings(in InitInput) []string {
	list := slices.Clone(in.Warnings)
	if len(in.Only) == 0 {
		list = append(list, etcdAdvice(&in.Config.Cluster)...)
	}
	for _, p := range in.Config.Warnings() {
		// The reader may have reported it already, with its place in the file.
		if w := p.String(); !slices.ContainsFunc(list, func(have string) bool { return strings.HasSuffix(have, w) }) {
			list = append(list, w)
		}
	}
	return list
}

// skipAddons makes a skipped addon and a disabled one the same thing, so
// that the uploaded configuration is right for later nodes.
func skipAddons(c *config.Init, skip []string) {
	for _, p := range skip {
		if p == "addon" || p == "addon/coredns" {
			c.Cluster.DNS.Disabled = true
		}
		if p == "addon" || p == "addon/kube-proxy" {
			c.Cluster.ProxyDisabled = true
		}
	}
}

// dryRunMark ends the title of a run, whose phases say "done" also if they change nothing.
func dryRunMark(isDry bool) string {
	if isDry {
		return "; dry run, nothing is changed"
	}
	return ""
}
