package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// backupParent is where kubeadm keeps its copies, too.
	backupParent = config.KubernetesDir + "/tmp"
	backupPrefix = "hactl-backup-"
	// backupsKept is how many backups stay. Only the latest snapshot of etcd does.
	backupsKept  = 3
	snapshotName = "etcd.db"
)

// Backup is the input of BackupPhase.
type Backup struct {
	*Task
	// KubeletChanges reports whether the run rewrites the kubelet's files.
	KubeletChanges func(context.Context) (bool, error)
	// Dial connects to members of etcd. The caller hangs up.
	Dial func(ctx context.Context, endpoints []string) (source Source, hangUp func() error, err error)
	Now  func() time.Time
}

// Source is an etcd whose database can be copied.
type Source interface {
	Health(ctx context.Context) (etcd.Report, error)
	Snapshot(ctx context.Context, clientURL string, w io.Writer) error
}

// BackupPhase copies the manifests and the kubelet's files before one of them changes, and saves
// etcd before its manifest does.
func BackupPhase() workflow.Phase[Backup] {
	return workflow.Phase[Backup]{
		Name: "backup", Title: "copy what is about to change", Hidden: true, Worker: true,
		Writes: []string{path.Join(backupParent, backupPrefix+"*"), lastUpgradeFile}, Apply: backUp,
	}
}

func backUp(ctx context.Context, t *Backup) error {
	var manifests map[string][]byte
	changes, err := t.KubeletChanges(ctx)
	if err == nil && !t.Worker {
		manifests, err = t.Manifests(ctx)
	}
	if err != nil || !changes && len(manifests) == 0 {
		return err
	}
	dir := path.Join(backupParent, backupPrefix+t.Now().UTC().Format("20060102-150405.000"))
	err = t.copyFiles(ctx, dir)
	if err == nil && manifests[roster.Etcd] != nil {
		err = t.saveEtcd(ctx, path.Join(dir, snapshotName))
	}
	if err != nil {
		err = errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), dir))
		return faults.CodeFailed.Fault("no backup could be made in "+backupParent, err, "correct that, then run the same command again")
	}
	if err := t.noteUpgrade(ctx); err != nil {
		return err
	}
	return t.prune(ctx, dir)
}

func (t *Backup) copyFiles(ctx context.Context, dir string) error {
	for _, file := range append(nodefiles.Manifests(), config.KubeletDir+"/config.yaml", config.KubeletDir+"/kubeadm-flags.env") {
		data, err := nodefiles.ReadIfExists(ctx, t.Host, file)
		if err == nil && data != nil {
			err = t.Host.WriteFile(ctx, path.Join(dir, path.Base(file)), data, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// withMember calls f with this node's member of etcd, if that answers.
func (t *Backup) withMember(ctx context.Context, f func(s Source, url string, size int64) error) (answers bool, err error) {
	flags, err := membership.ReadFlags(ctx, t.Host, config.ManifestsDir)
	if err != nil || flags == nil {
		return false, err
	}
	own := flags.ClientURLs()[:1]
	source, hangUp, err := t.Dial(ctx, own)
	if err != nil {
		return false, ctx.Err()
	}
	defer func() { _ = hangUp() }()
	health, _ := etcd.AwaitHealth(ctx, source)
	for _, m := range health.Members {
		if m.Err == nil && m.HasPeer(flags("initial-advertise-peer-urls")) {
			return true, f(source, own[0], m.Size)
		}
	}
	return false, ctx.Err()
}

func (t *Backup) saveEtcd(ctx context.Context, file string) error {
	answers, err := t.withMember(ctx, func(s Source, url string, size int64) error {
		if err := CheckSpace(ctx, t.Host, size); err != nil { // the user has ignored the preflight check
			workflow.Warn(ctx, "etcd is not saved: "+err.Error())
			return nil
		}
		return t.Host.Create(ctx, file, 0o600, func(w io.Writer) error { return s.Snapshot(ctx, url, w) })
	})
	if !answers && err == nil { // the new manifest may be its repair
		workflow.Warn(ctx, "etcd is not saved, because this node's member does not answer")
	}
	return err
}

// SpaceCheck is the preflight check BackupSpace.
func SpaceCheck(t *Backup) faults.Check {
	return faults.Check{Name: "BackupSpace", Run: func(ctx context.Context) error {
		manifests, err := t.Manifests(ctx)
		if err == nil && manifests[roster.Etcd] != nil && t.Restarter != nil {
			_, err = t.withMember(ctx, func(_ Source, _ string, size int64) error { return CheckSpace(ctx, t.Host, size) })
		}
		return err
	}}
}

// CheckSpace wants twice the database's size, because etcd may share the disk.
func CheckSpace(ctx context.Context, h host.Host, size int64) error {
	free, _, err := disk.Space(ctx, h, backupParent)
	if err != nil || free > 2*size {
		return nil
	}
	return faults.CodePreflight.Fault(backupParent+" has no room for a snapshot of etcd",
		fmt.Errorf("%d MiB are free, and %d MiB are needed", free>>20, 2*size>>20), "make room there")
}

// prune removes old backups. Latest stays, whatever the clock said of the others.
func (t *Backup) prune(ctx context.Context, latest string) error {
	info, err := t.Host.Stat(ctx, backupParent)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the node had none of the files
	}
	count, saved := 1, nodefiles.Any(ctx, t.Host, path.Join(latest, snapshotName))
	for _, name := range slices.Backward(info.Names) {
		dir := path.Join(backupParent, name)
		if !strings.HasPrefix(name, backupPrefix) || dir == latest {
			continue
		}
		if count++; count > backupsKept {
			err = errors.Join(err, t.Host.RemoveAll(ctx, dir))
		} else if saved {
			err = errors.Join(err, t.Host.Remove(ctx, path.Join(dir, snapshotName)))
		}
	}
	return err
}
