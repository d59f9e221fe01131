package recover

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/removal"
)

// RestoreInput is what Restore needs from its caller.
type RestoreInput struct {
	Input
	// File is the snapshot. Passphrase and Identities open it, see certs.ImportInput.
	File       string
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Encrypted refuses a snapshot that is not encrypted.
	Encrypted bool
	// Pins, if there are any, are hashes of which the CA of the saved cluster must have one.
	Pins []string
	// Datastore is the type of the empty database to restore into; "" means etcd. DatastoreEndpoint
	// replaces the saved one.
	Datastore, DatastoreEndpoint string
	// LoadOnly ends the run when that database has the snapshot, before any API server starts. A run without it goes on.
	LoadOnly bool
	// Config has this node's name and address, the control-plane endpoint and its previous ports, as far as the
	// user sets them. The rest comes from the snapshot.
	Config  *config.Init
	Environ []string
}

// Restoring is the data of one run of Restore: an init with what the snapshot has.
type Restoring struct {
	*bootstrap.Initial
	machine  *app.Machine
	files    certarchive.Import
	data     recovery.Snapshot
	node     recovery.SavedNode
	kept     recovery.SavedFiles
	saved    *savedCluster
	recorder recorder
}

// restorePhases is recover with a snapshot, from top to bottom.
func restorePhases() []workflow.Phase[Restoring] {
	data := func(r *Restoring) *recovery.Snapshot { return &r.data }
	node := func(r *Restoring) *recovery.SavedNode { return &r.node }
	kept := func(r *Restoring) *recovery.SavedFiles { return &r.kept }
	var list []workflow.Phase[Restoring]
	for _, p := range bootstrap.InitPhases() {
		p := workflow.Lift(p, func(r *Restoring) *bootstrap.Initial { return r.Initial })
		switch p.Name {
		case preflight.InitPhase().Name:
			list = append(list, checkPhases()...)
			continue
		case claim.JournalPhase().Name:
			list = append(list, workflow.Lift(recovery.ConfirmPhase(), data))
		case pki.Phase().Name:
			files := workflow.Lift(certarchive.InstallPhase(), func(r *Restoring) *certarchive.Import { return &r.files })
			list = append(list, workflow.Lift(recovery.SavedDirectoriesPhase(), kept), files,
				workflow.Lift(recovery.DirectoriesPhase(), node), workflow.Lift(recovery.RestorePhase(), data))
		case publish.ConfigPhase().Name:
			keepStoredConfig(p.Phases)
		case kubelet.StartPhase().Name:
			restore := workflow.Lift(recovery.SavedKubeletPhase(), kept)
			restore.Skip = skipIf(func(s *savedCluster) bool { return !s.hasKubelet }, "the snapshot does not have them")
			p.Skip = skipIf(func(s *savedCluster) bool { return s.hasKubelet }, "it has its saved settings")
			list = append(list, workflow.Lift(recovery.SavedFilesPhase(), kept), restore)
		case autosnapshot.PhaseName:
			p = workflow.Lift(autosnapshot.FollowPhase(), func(r *Restoring) *autosnapshot.Setup { return &r.Snapshots })
		case addons.Phase().Name:
			p.Phases = []workflow.Phase[Restoring]{workflow.Lift(recovery.ProxyPhase(), node)}
			p.Skip = skipIf(func(s *savedCluster) bool { return !s.moved }, "the database has them")
		}
		list = append(list, p)
	}
	pods := removal.PodsPhase(func(r *Restoring) kube.API { return r.node.API }, nil, app.RemovalAPILimit)
	pods.Hidden = true
	return append(list, workflow.Lift(recovery.LabelsPhase(), node), pods, workflow.Lift(recovery.PodNetworkPhase(), node),
		sharing(workflow.Lift(recovery.RestoredPhase(), data), func(r *Restoring) *recorder { return &r.recorder }))
}

func skipIf(holds func(*savedCluster) bool, reason string) func(*Restoring) string {
	return func(r *Restoring) string {
		if holds(r.saved) {
			return reason
		}
		return ""
	}
}

// keepStoredConfig skips the uploads that could only lose settings of the database.
func keepStoredConfig(uploads []workflow.Phase[Restoring]) {
	const reason = "the database has it"
	for i := range uploads {
		switch p, usual := &uploads[i], uploads[i].Skip; p.Name {
		case "kubeadm":
			p.Skip = skipIf(func(s *savedCluster) bool { return s.newer && !s.dumped }, reason)
		case "kubelet":
			p.Skip = func(*Restoring) string { return reason }
		case "hactl":
			p.Skip = func(r *Restoring) string {
				if r.saved.dumped { // it names the old datastore
					return ""
				}
				return usual(r)
			}
		}
	}
}

// withFiles calls do while the machine seems to have the files of the snapshot.
func (r *Restoring) withFiles(ctx context.Context, do func() error) error {
	real, files := r.machine.Host, r.files
	overlay := host.NewOverlay(real)
	files.Host = overlay
	if err := workflow.Run(ctx, []workflow.Phase[certarchive.Import]{certarchive.InstallPhase()}, &files, workflow.Options{Now: r.machine.Now}); err != nil {
		return app.WithoutPhase(err)
	}
	r.machine.Host = overlay
	defer func() { r.machine.Host = real }()
	return do()
}

// Restored is the result of Restore: a *RestoreResult or, for an etcd that has hosts of its
// own, a *RestoredHostResult. With LoadOnly, it describes the snapshot.
type Restored interface {
	// Text writes the result for people.
	Text(w io.Writer) error
}

// Restore brings back the cluster of a snapshot on this machine, which has none. Title gets
// the title of the run, notify its events.
func Restore(ctx context.Context, a *app.App, in RestoreInput, title func(string), notify func(workflow.Event)) (Restored, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl recover")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	content, _, err := openSnapshot(ctx, a, in, notify)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	if in.ForceNewCluster {
		title("recovery of etcd on this host, with its data of " + at(content.Time))
		return restoreInPlace(ctx, m, in, content, notify)
	}
	if saved, err := openSavedHost(ctx, content); err != nil || saved != nil {
		if err != nil {
			return nil, err
		}
		return restoreHost(ctx, m, in, saved, title, notify)
	}
	r, init, err := restoring(ctx, m, in, content, notify)
	if err != nil {
		return nil, err
	}
	defer r.PKI.Keys.Close()
	defer r.Endpoint.Stop()
	title(fmt.Sprintf("recovery of the cluster of %s on %s, with its data of %s", content.Node, init.Config.Node.Name, at(content.Time)))
	list := restorePhases()
	if r.data.Load != nil {
		list, r.Datastore.Restoring = intoDatabase(list), r.data.Unfinished(ctx)
	}
	if in.LoadOnly {
		if list, err = untilLoaded(list); err != nil {
			return nil, err
		}
	}
	if err := workflow.Run(ctx, bootstrap.Configured(list, &r.NodeTasks, nil), r, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now}); err != nil {
		return nil, err
	}
	if in.LoadOnly {
		return &appetcd.SnapshotInspectResult{Inspected: content.Inspected}, nil
	}
	if !in.DryRun {
		r.Ready.WarnOfProbes(workflow.Reporting(ctx, "probes", notify, m.Now))
	}
	r.Endpoint.Report(notify)
	made, err := bootstrap.Result(ctx, m, init, r.Initial)
	if err != nil {
		return nil, err
	}
	result := &RestoreResult{InitResult: *made, Snapshot: content.Stored, Workers: []string{}, moved: r.saved.moved, plan: r.data.Text}
	nodes := &kube.NodeMetaList{}
	err = r.saved.api.List(ctx, nodes, "", "!"+config.ControlPlaneRole)
	for _, n := range nodes.Items {
		result.Workers = append(result.Workers, n.Name)
	}
	return result, err
}

// at is a time for people.
func at(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// restoring makes the tasks from the snapshot. It changes nothing on the machine.
func restoring(ctx context.Context, m *app.Machine, in RestoreInput, content *snapshot.Content, notify func(workflow.Event)) (*Restoring, bootstrap.InitInput, error) {
	init := bootstrap.InitInput{UploadCerts: true, Environ: in.Environ}
	saved, err := openSaved(ctx, content)
	if err != nil {
		return nil, init, err
	}
	files, err := saved.plan(ctx, m, in, notify)
	if err != nil {
		return nil, init, err
	}
	c := in.Config
	dirs := saved.keepFiles(ctx, m.Host, files, c)
	kept := saved.savedFiles(ctx, m.Host, c)
	for _, w := range saved.warnings {
		notify(m.Warning(w))
	}
	init.Config, init.Saved = c, saved.record
	s, err := bootstrap.Prepare(ctx, m, init, notify)
	if err != nil {
		return nil, init, err
	}
	if err := saved.keepImages(ctx, m, s); err != nil {
		s.PKI.Keys.Close()
		return nil, init, err
	}
	// These settings have run, whatever hactl knows of their version: only warn of them.
	if !c.Node.Ignores("all") { // which allows no other name
		s.Preflight.Ignore = append(slices.Clone(s.Preflight.Ignore), "Components", flagcheck.ProbesCheck)
	}
	kubeletMove{saved, m.Host, c}.inform(ctx, s)
	r := &Restoring{Initial: s, machine: m, saved: saved, kept: kept, files: certarchive.Import{Host: m.Host, Bundle: files, Now: m.Now}}
	r.node = recovery.SavedNode{
		Host: m.Host, Dirs: dirs, API: m.API, Limit: c.Timeouts.KubernetesAPI,
		Name: c.Node.Name, Was: saved.nodeObject(c.Node.Name), Endpoint: c.ProxyEndpoint(),
	}
	r.recorder = recorder{m, content, in.File}
	r.data = savedData(m, in, c, saved, files.Files["ca.crt"].Data)
	r.data.Text += placesNote(files, kept.Kubelet)
	return r, init, nil
}

// savedData makes the task that restores the database.
func savedData(m *app.Machine, in RestoreInput, c *config.Init, saved *savedCluster, ca []byte) recovery.Snapshot {
	// Without etcd, the directory only has the mark of an unfinished restore.
	local := cmp.Or(c.Cluster.Etcd.Local, &config.LocalEtcd{DataDir: config.KubeletDir})
	name, peer, dir := c.Node.Name, etcd.PeerURL(c.Local.Address.String()), local.DataDir
	log, _ := config.LastArg(local.ExtraArgs, "wal-dir")
	content, servers := saved.content, []config.HostPort{c.Endpoint()}
	if !saved.endpoint.IsZero() && saved.endpoint != c.Endpoint() {
		servers = append(servers, saved.endpoint)
	}
	var planes []string
	gone := saved.otherPlanes(name)
	for _, n := range saved.planes {
		planes = append(planes, n.Name)
		for _, a := range roster.Addresses(&n) {
			servers = append(servers, config.HostPort{Host: a, Port: c.Local.Port})
		}
	}
	plugins := ""
	if sockets := content.KMS(); len(sockets) > 0 {
		plugins = fmt.Sprintf("Its API server decrypts objects with a KMS, and becomes ready only if the plugin runs on\nthis machine: %s\n", strings.Join(sockets, ", "))
	}
	var load func(context.Context) error
	if c.Cluster.Datastore != nil {
		load = func(ctx context.Context) error {
			if err := content.Forget(name, gone); err != nil {
				return err
			}
			if err := saved.load(ctx, m, c.Cluster.Etcd.External); err != nil {
				return err
			}
			recorder{m, content, in.File}.recordLoad(ctx)
			return nil
		}
	}
	return recovery.Snapshot{
		Load: load,
		Host: m.Host, DataDir: dir, LogDir: log.Value, ID: content.ID, Ask: in.Ask, DryRun: in.DryRun, Dial: m.DialTCP, CA: ca, Servers: servers,
		Join:        "make this machine a further control plane of it; there",
		JoinCommand: "hactl token create --control-plane",
		Discard:     "hactl reset --force",
		Room:        func(ctx context.Context) error { return content.CheckSpace(ctx, m.Host, dir) },
		Restore: func(ctx context.Context, to database.Dirs) error {
			defer database.ShowRestore(ctx, to, content.Size)()
			if err := content.Forget(name, gone); err != nil {
				return err
			}
			return recorder{m, content, in.File}.restore(ctx, name, peer, dir, to)
		},
		Text: fmt.Sprintf(`The cluster of %s comes back on this machine with its data of %s.
What was written later is lost. Its endpoint is %s.
The machines of its old control planes (%s) must be off or reset: with their old data
they could form a cluster of their own, and clients would write to it.
`, content.Node, at(content.Time), c.Endpoint(), strings.Join(planes, ", ")) + plugins,
	}
}
