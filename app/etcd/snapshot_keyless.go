package etcd

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/rotateca"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// KeylessEvery is the time between two keyless snapshots, unless the user names another.
const KeylessEvery = snapshot.KeylessEvery

// checkKeyless returns a fault if this machine must not save keyless snapshots.
func checkKeyless(ctx context.Context, m *app.Machine) error {
	if obstacle := m.KeylessObstacle(ctx); obstacle != "" {
		return faults.CodeUnsafe.Fault("this host saves no keyless snapshots", errors.New(obstacle),
			"encrypt them, for the public key that age-keygen prints: --recipient age1…")
	}
	return nil
}

// encryptionKey returns the name of the key with which this node encrypts Secrets, "" if it has none.
func encryptionKey(ctx context.Context, files host.Files, certDir string) string {
	ring, err := atrest.Read(ctx, files, path.Join(certDir, atrest.FileName))
	if err != nil || ring.Write == atrest.Plain {
		return ""
	}
	return ring.Write
}

// caCertHash returns the hash of the cluster's CA or, on an etcd host, of etcd's. It is "" if neither can be read.
func caCertHash(ctx context.Context, files host.Files, certDir string) string {
	for _, name := range []string{"ca.crt", "etcd/ca.crt"} {
		data, _ := files.ReadFile(ctx, path.Join(certDir, name)) // no file, no certificate
		if list, err := certs.ParseCerts(data); err == nil {
			return certs.Pin(list[0])
		}
	}
	return ""
}

// keylessRun is the part of a timer's run that differs for keyless snapshots. It removes no others.
type keylessRun struct {
	app    *app.App
	m      *app.Machine // without the lock
	notify func(workflow.Event)
	run    *autosnapshot.Run

	retention snapshot.Retention
}

// newKeylessRun completes a run that has its node and its schedule.
func newKeylessRun(ctx context.Context, a *app.App, keep int, r *autosnapshot.Run, notify func(workflow.Event)) (*keylessRun, error) {
	m := app.NewMachine(a.Ports, false)
	r.Own.Keyless = true
	r.Own.Keep = keep
	n, err := openDatastore(ctx, m, nil)
	if err != nil {
		return nil, err
	}
	id, err := n.clusterID(ctx)
	if err := errors.Join(err, n.hangUp()); err != nil {
		return nil, err
	}
	k := &keylessRun{app: a, m: m, notify: notify, run: r, retention: snapshot.Retention{Node: r.Node, ClusterID: id, Keep: keep}}
	k.retention.Budget = snapshot.Budget(ctx, m.Host)
	if ended := rotateca.Ended(ctx, m.Host, n.certDir); ended.Before(m.Now()) { // else the clock was wrong
		k.retention.Rotated = ended
	}
	k.retention.CACertHash = caCertHash(ctx, m.Host, n.certDir)
	k.retention.Lineage = rotateca.Lineage(ctx, m.Host, n.certDir)
	k.retention.Keyring, _ = atrest.Read(ctx, m.Host, path.Join(n.certDir, atrest.FileName)) // a damaged one withdraws no key
	k.retention.History, _ = atrest.Read(ctx, m.Host, path.Join(n.certDir, atrest.HistoryName))
	list, err := k.list(ctx)
	if err != nil {
		return nil, err
	}
	isOwn := func(s snapshot.Stored) bool { return k.retention.IsOwn(s) && !s.Time.After(k.clock()) }
	if i := slices.IndexFunc(list, isOwn); i >= 0 {
		r.Own.Time = list[i].Time
		r.Own.Name = list[i].Name
	}
	r.IsUrgent = len(list) > 0 && k.retention.HasOldKeys(list[0])
	r.Save = k.save
	return k, nil
}

// clock returns the latest time that a snapshot can have.
func (k *keylessRun) clock() time.Time { return k.m.Now().Add(autosnapshot.Skew) }

func (k *keylessRun) list(ctx context.Context) ([]snapshot.Stored, error) {
	list, err := snapshot.ListKeyless(ctx, k.m.Host, k.retention.ClusterID, k.clock())
	return slices.DeleteFunc(list, k.retention.IsOfOtherCluster), err
}

// save returns an *autosnapshot.Hindrance if the machine is no place for a snapshot now.
func (k *keylessRun) save(ctx context.Context) (at time.Time, name string, err error) {
	if obstacle := k.m.KeylessObstacle(ctx); obstacle != "" {
		return at, "", &autosnapshot.Hindrance{Reason: obstacle}
	}
	m, err := k.app.Begin(ctx, false, app.SnapshotCommand)
	if _, isBusy := errors.AsType[*host.LockedError](err); isBusy {
		return at, "", &autosnapshot.Hindrance{Reason: "another hactl is changing this host", IsBrief: true}
	}
	if err != nil {
		return at, "", err
	}
	defer m.Close()
	in := SnapshotSaveInput{Directory: snapshot.Dir, Keyless: true, Scheduled: true, Datastore: true}
	saved, err := saveSnapshot(ctx, m, in, k.notify)
	if k.makeRoom(ctx, err) {
		saved, err = saveSnapshot(ctx, m, in, k.notify)
	}
	if short, isShort := errors.AsType[*disk.Shortage](err); isShort {
		return at, "", &autosnapshot.Hindrance{Reason: "the disk of " + short.Dirs[0] + " is too full: " + short.Error()}
	}
	if err != nil {
		return at, "", err
	}
	return saved.Time, saved.Name, nil
}

// makeRoom removes the oldest snapshots if that mends the failure of a save, and reports whether it has.
func (k *keylessRun) makeRoom(ctx context.Context, failure error) bool {
	short, isShort := errors.AsType[*disk.Shortage](failure)
	if !isShort || !slices.Contains(short.Dirs, snapshot.Dir) {
		return false
	}
	return k.remove(ctx, func(list []snapshot.Stored) []snapshot.Stored { return snapshot.Freeing(list, short.Missing()) })
}

// prune removes the snapshots that do not stay. While the latest cannot be restored, those with old keys do stay.
func (k *keylessRun) prune(ctx context.Context) {
	retention := k.retention
	retention.Proven = k.run.Own.Proven
	if k.run.Own.Problem != "" {
		retention.Rotated = time.Time{}
		retention.Keyring = atrest.Keyring{}
	}
	k.remove(ctx, retention.Surplus)
}

// remove reports whether it has removed the snapshots that a function chooses.
func (k *keylessRun) remove(ctx context.Context, choose func([]snapshot.Stored) []snapshot.Stored) bool {
	list, err := k.list(ctx)
	surplus := choose(list)
	if err == nil && len(surplus) > 0 {
		err = snapshot.RemoveKeyless(workflow.Reporting(ctx, "prune", k.notify, k.m.Now), k.m.Host, list, surplus)
	}
	if err != nil {
		k.notify(k.m.Warning("old snapshots are not removed: " + textfile.Foreign(err.Error())))
	}
	return err == nil && len(surplus) > 0
}
