package etcd

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/templates/staticpod"
)

// SnapshotDir is where snapshots are unless the user names another place.
const SnapshotDir = snapshot.Dir

// SnapshotSaveInput is what SnapshotSave needs from its caller.
type SnapshotSaveInput struct {
	// File is the archive to write; "" chooses a name in Directory.
	File, Directory string
	// Passphrase or else Recipients encrypt the archive, unless it is to be Plain.
	Passphrase config.Secret
	Recipients []string
	Plain      bool
	// Keyless is Plain for a snapshot that stays on this host, and that its timer removes in time.
	Keyless bool
	// Datastore saves any datastore, not only etcd.
	Datastore bool
	// OwnMember saves the data of this machine's member, even if it is stopped or other clusters answer.
	OwnMember bool
	// Scheduled says that the timer saves it, and no user waits for it.
	Scheduled bool
}

// room returns the check of the disks. A recovery must save a member's data wherever it fits.
func (in SnapshotSaveInput) room() func(context.Context, host.Host, ...disk.Need) error {
	switch {
	case in.OwnMember:
		return nil
	case in.Scheduled:
		return snapshot.CheckRoom
	}
	return snapshot.CheckEviction
}

// SnapshotSave writes an archive with everything that the cluster of this node is.
func SnapshotSave(ctx context.Context, a *app.App, in SnapshotSaveInput, notify func(workflow.Event)) (*SnapshotSaveResult, error) {
	command := "hactl etcd snapshot save"
	if in.Scheduled {
		command = app.SnapshotCommand
	}
	m, err := a.Begin(ctx, false, command)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if in.Keyless {
		if err := checkKeyless(ctx, m); err != nil {
			return nil, err
		}
	}
	return saveSnapshot(ctx, m, in, notify)
}

func saveSnapshot(ctx context.Context, m *app.Machine, in SnapshotSaveInput, notify func(workflow.Event)) (_ *SnapshotSaveResult, err error) {
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	t := &snapshot.Save{Host: m.Host, Head: snapshot.Head{Node: names[0]}, File: in.File, Directory: in.Directory, Room: in.room(), Now: m.Now}
	defer t.Close()
	if pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, roster.APIServer); err == nil {
		t.API = m.DialNear(ctx, app.AdminKubeconfigs)
		t.Head.KubernetesVersion = roster.Tag(pod.Spec.Containers[0].Image)
	}
	open := openNode
	if in.Datastore {
		open = openDatastore
	}
	n, err := open(ctx, m, t.API)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.hangUp()) }()
	t.Etcd, t.Own = n.source, n.own
	if in.OwnMember {
		if t.Etcd, err = n.ownSource(ctx, m); err != nil {
			return nil, err
		}
	}
	if t.Files, err = ClusterFiles(workflow.Reporting(ctx, "archive", notify, m.Now), m, n.certDir); err != nil {
		return nil, err
	}
	if in.Keyless {
		t.Head.Keyless = true
		t.Head.EncryptionKey = encryptionKey(ctx, m.Host, n.certDir)
		t.Head.CACertHash = caCertHash(ctx, m.Host, n.certDir)
	} else if !in.Plain {
		t.Lock = &sealed.Lock{Passphrase: in.Passphrase, Recipients: in.Recipients}
	}
	if err := workflow.Run(ctx, snapshot.SavePhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	info, err := m.Host.Stat(ctx, t.File)
	return &SnapshotSaveResult{Stored: snapshot.Stored{Name: t.File, Size: info.Size, Head: t.Head}, Member: t.Member}, err
}

// node is the etcd that this node is a member of, or that its API server uses.
type node struct {
	source  snapshot.Source
	hangUp  func() error
	own     *etcd.Owner // of this node's data, nil if it has none
	certDir string
}

// clusterID returns the ID that the node's snapshots have.
func (n node) clusterID(ctx context.Context) (string, error) {
	if n.own != nil {
		return snapshot.FormatID(n.own.Cluster), nil
	}
	r, err := n.source.Health(ctx)
	return snapshot.FormatID(r.ClusterID), err
}

// MemberFlags returns the flags of a machine's member of etcd, nil if it has none.
func MemberFlags(ctx context.Context, files host.Files) (membership.Flags, error) {
	flags, err := membership.ReadFlags(ctx, files, config.ManifestsDir)
	if err == nil && flags == nil {
		flags, err = etcdhost.UnitFlags(ctx, files)
	}
	return flags, err
}

// openNode opens this node's etcd. The API, if there is one, knows all members.
func openNode(ctx context.Context, m *app.Machine, api kube.API) (n node, err error) {
	flags, err := MemberFlags(ctx, m.Host)
	if err != nil {
		return n, err
	}
	if flags == nil {
		if err := m.NoEtcd(ctx); err != nil {
			return n, err
		}
		a := health.LocalEtcd(ctx, m.Host)
		if a.External == nil {
			return n, faults.CodeUsage.Fault("this machine has neither a member of etcd nor an API server", nil, "run this on a control plane or on an etcd host")
		}
		n.certDir = a.CertDir
		n.source, n.hangUp, err = m.DialSource(ctx, m.Host, app.Credentials(a.External), a.Endpoints)
		return n, err
	}
	n.certDir = path.Dir(path.Dir(flags("trusted-ca-file")))
	if n.own, _, err = membership.ReadOwner(ctx, m.Host, flags.LogDir(config.DefaultEtcdDir)); err != nil {
		return n, err
	}
	endpoints := flags.ClientURLs()
	if api != nil {
		limited, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		others, _ := roster.Members(limited, api, "") // without them, this node's member may still answer
		endpoints = append(endpoints, others...)
	}
	n.source, n.hangUp, err = m.DialSource(ctx, m.Host, app.StackedCredentials(n.certDir), endpoints)
	return n, err
}

// ClusterFiles reads the files of this node that belong to the cluster.
func ClusterFiles(ctx context.Context, m *app.Machine, certDir string) (map[string][]byte, error) {
	paths := append(snapshot.Mounted(ctx, m.Host), nodefiles.JournalPath, etcdmember.UnitFile)
	if s := etcdservice.Find(ctx, m.Host); s != nil && s.Authority().Cert != "" {
		paths = append(append(paths, s.Files...), s.Authority().Cert, s.Authority().Key)
		for _, f := range s.Leaves() {
			paths = append(paths, f.Cert, f.Key)
		}
	}
	c, err := nodefiles.Cluster(ctx, m.Host, "")
	if err != nil {
		return nil, err
	}
	if c != nil {
		extra, err := certarchive.ExtraFiles(ctx, m.Host, c)
		if err != nil {
			return nil, err
		}
		paths = append(paths, extra...)
		l := certarchive.NewLayout(c)
		for _, name := range l.Names() { // also those of an external etcd
			paths = append(paths, l.Path(name))
		}
	}
	files := snapshot.Extras(ctx, m.Host)
	for _, dir := range []string{certDir, config.ManifestsDir} {
		if !nodefiles.Any(ctx, m.Host, dir) {
			continue
		}
		list, err := certarchive.Read(ctx, m.Host, dir)
		if err != nil {
			return nil, err
		}
		for name, f := range list {
			if f.Unread == "" {
				files[path.Join(dir, name)] = f.Data
			}
		}
	}
	for _, file := range paths {
		data, err := nodefiles.ReadIfExists(ctx, m.Host, file)
		if err != nil {
			return nil, err
		}
		if data != nil {
			files[file] = data
		}
	}
	return files, nil
}

// SnapshotList lists the snapshots in a directory.
func SnapshotList(ctx context.Context, a *app.App, dir string) (*SnapshotListResult, error) {
	list, err := snapshot.List(ctx, a.Host, dir)
	return &SnapshotListResult{Directory: dir, Snapshots: list}, err
}

// SnapshotInspect verifies a snapshot. Passphrase and identities open it, see
// certs.ImportInput.
func SnapshotInspect(ctx context.Context, a *app.App, file string, passphrase func() (config.Secret, error), identities []config.Secret) (*SnapshotInspectResult, error) {
	r, err := snapshot.Inspect(ctx, a.Host, file, sealed.Key{Passphrase: passphrase, Identities: identities})
	if err != nil {
		return nil, err
	}
	return &SnapshotInspectResult{*r}, nil
}

// SnapshotCopyInput is what SnapshotCopy needs from its caller.
type SnapshotCopyInput struct {
	From, To string
	// Lock returns what encrypts the copy of a plain snapshot, unless that is to be Plain too.
	Lock  func() (passphrase config.Secret, recipients []string, err error)
	Plain bool
}

// SnapshotCopy copies a snapshot. An encrypted one needs no key.
func SnapshotCopy(ctx context.Context, a *app.App, in SnapshotCopyInput, notify func(workflow.Event)) (*SnapshotCopyResult, error) {
	t := &snapshot.Copy{Host: a.Host, From: in.From, To: in.To}
	t.Lock = func() (*sealed.Lock, error) {
		if in.Plain {
			return nil, nil
		}
		passphrase, recipients, err := in.Lock()
		return &sealed.Lock{Passphrase: passphrase, Recipients: recipients}, err
	}
	err := workflow.Run(ctx, []workflow.Phase[snapshot.Copy]{snapshot.CopyPhase()}, t, workflow.Options{Notify: notify, Now: a.Now})
	return &SnapshotCopyResult{t.Stored}, err
}

// SnapshotRemoveInput is what SnapshotRemove needs from its caller.
type SnapshotRemoveInput struct {
	Directory string
	// Name is the snapshot to remove; "" removes all of this node but the latest, as
	// many as Keep says.
	Name   string
	Keep   int
	DryRun bool

	proven string // stays, too
}

// SnapshotRemove removes snapshots of this node's cluster, never the last good one.
func SnapshotRemove(ctx context.Context, a *app.App, in SnapshotRemoveInput, notify func(workflow.Event)) (_ *SnapshotRemoveResult, err error) {
	if in.Name == "" && in.Keep < 1 {
		return nil, faults.CodeUsage.Fault("--keep must be at least 1", nil).With(
			faults.Here.Run("to remove a single snapshot", "hactl etcd snapshot delete NAME"))
	}
	m := app.NewMachine(a.Ports, false) // an overlay would hold snapshots in memory
	defer m.Close()
	if !in.DryRun {
		if err := m.Acquire(ctx, "hactl etcd snapshot"); err != nil {
			return nil, err
		}
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	n, err := openDatastore(ctx, m, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.hangUp()) }()
	id, err := n.clusterID(ctx)
	if err != nil {
		return nil, err
	}
	t := &snapshot.Removal{
		Host: m.Host, Dir: in.Directory, ClusterID: id,
		Name: in.Name, Node: names[0], Keep: in.Keep, Proven: in.proven, DryRun: in.DryRun, Until: m.Now().Add(autosnapshot.Skew),
	}
	if err := workflow.Run(ctx, snapshot.RemovalPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &SnapshotRemoveResult{Removed: []string{}, Kept: t.Kept, DryRun: in.DryRun}
	for _, s := range t.Removed {
		r.Removed = append(r.Removed, s.Name)
	}
	return r, nil
}

// openDatastore opens the datastore of this node, which need not be an etcd.
func openDatastore(ctx context.Context, m *app.Machine, api kube.API) (n node, err error) {
	kind, err := nodefiles.Datastore(ctx, m.Host)
	x := app.DatastoreOf(ctx, m.Host)
	if err != nil || kind == "" || x == nil {
		return openNode(ctx, m, api)
	}
	n.certDir = path.Dir(x.CertFile)
	n.source, n.hangUp, err = m.DialDatastore(ctx, m.Host, app.Credentials(x), x.Endpoints)
	return n, err
}
