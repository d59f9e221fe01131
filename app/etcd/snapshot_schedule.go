package etcd

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// SnapshotScheduleInput is what SnapshotSchedule needs from its caller.
type SnapshotScheduleInput struct {
	// Disable removes the timer. The rest is for a new one.
	Disable bool
	// Directory is where the snapshots are.
	Directory string
	// Every is the time between two snapshots, Keep how many of this node stay.
	Every time.Duration
	Keep  int
	// VerifyEvery says that a restore of every so many snapshots is rehearsed; 0 is never.
	VerifyEvery int
	// Check is part of a rehearsal; it may be nil.
	Check RestoreCheck
	// Passphrase is the content of PassphraseFile. It or else Recipients encrypt the
	// snapshots, unless they are to be Plain or Keyless.
	Passphrase     config.Secret
	PassphraseFile string
	Recipients     []string
	Plain, Keyless bool
	DryRun         bool
	// Environ has the proxy and the profile with which the service reaches a bucket.
	Environ []string
	// Metrics is the directory for the file with metrics, "" for none.
	Metrics string
}

// SnapshotSchedule sets up or removes the timer that saves snapshots on this node. A
// new schedule begins with a run of its service, so that it is known to work.
func SnapshotSchedule(ctx context.Context, a *app.App, in SnapshotScheduleInput, notify func(workflow.Event)) (*SnapshotScheduleResult, error) {
	r, err := setSchedule(ctx, a, in, notify)
	if err != nil || in.Disable || in.DryRun {
		return r, err
	}
	return tryService(ctx, a, notify)
}

func setSchedule(ctx context.Context, a *app.App, in SnapshotScheduleInput, notify func(workflow.Event)) (*SnapshotScheduleResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl etcd snapshot schedule")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	s := &autosnapshot.Setup{
		Host: m.Host, API: recordAPI(ctx, m), Node: names[0], Now: m.Now, Executable: m.Executable, Dir: in.Directory, Storage: m.Storage, Every: in.Every, Keep: in.Keep, VerifyEvery: in.VerifyEvery,
		Recipients: in.Recipients, PassphraseFile: in.PassphraseFile, Plain: in.Plain, Keyless: in.Keyless,
		Environ: in.Environ, Metrics: in.Metrics,
	}
	list := []workflow.Phase[autosnapshot.Setup]{autosnapshot.DeclinePhase()}
	if !in.Disable {
		list = []workflow.Phase[autosnapshot.Setup]{autosnapshot.EnvironmentPhase(), autosnapshot.InstallPhase()}
		n, err := openDatastore(ctx, m, nil) // only to refuse a machine without one
		if err != nil {
			return nil, err
		}
		if err := n.hangUp(); err != nil {
			return nil, err
		}
		if _, err := snapshot.Latest(ctx, a.Host, in.Directory, s.Node, m.Now()); err != nil { // such as a bucket that does not exist
			return nil, err
		}
		if err := in.checkKey(ctx, m); err != nil { // or the timer would notice later
			return nil, err
		}
		if err := m.UpdateServices(ctx, app.OnlyWarnings(notify)); err != nil {
			return nil, err
		}
	}
	if err := workflow.Run(ctx, list, s, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now}); err != nil {
		return nil, err
	}
	return &SnapshotScheduleResult{Enabled: !in.Disable, DryRun: m.Report()}, nil
}

// checkKey returns a fault if the snapshots cannot be encrypted as the input says, or must not go without that.
func (in SnapshotScheduleInput) checkKey(ctx context.Context, m *app.Machine) error {
	switch {
	case in.Keyless:
		return checkKeyless(ctx, m)
	case in.Plain:
		return nil
	}
	_, err := sealed.Encrypt(io.Discard, sealed.Lock{Passphrase: in.Passphrase, Recipients: in.Recipients})
	return err
}

// recordAPI returns the API that has the record of snapshots, nil on a machine without an
// API server.
func recordAPI(ctx context.Context, m *app.Machine) kube.API {
	if !nodefiles.Any(ctx, m.Host, staticpod.Path(config.ManifestsDir, roster.APIServer)) {
		return nil
	}
	return m.DialNear(ctx, app.AdminKubeconfigs)
}

func saveIfDue(ctx context.Context, a *app.App, in SnapshotScheduleInput, notify func(workflow.Event)) (*SnapshotScheduleResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	if err := a.RunOnServices(ctx, autosnapshot.WritablePhase(in.Directory, names[0]), app.OnlyWarnings(notify)); err != nil {
		return nil, err
	}
	lock, key, err := sealed.Lock{Passphrase: in.Passphrase, Recipients: in.Recipients}.WithKey()
	if err != nil {
		return nil, err
	}
	warn := app.OnlyWarnings(notify)
	r := &autosnapshot.Run{API: recordAPI(ctx, m), Node: names[0], Own: autosnapshot.Entry{Every: in.Every}, VerifyEvery: in.VerifyEvery, Now: m.Now}
	var keyless *keylessRun
	if in.Keyless {
		keyless, err = newKeylessRun(ctx, a, in.Keep, r, warn)
	} else {
		err = completeRun(ctx, a, in, lock, r, warn)
	}
	if err != nil {
		return nil, err
	}
	if in.VerifyEvery > 0 && (etcdProgram(ctx, m) != "" || nodefiles.Any(ctx, m.Host, nodefiles.KineSettings)) {
		r.Verify = func(ctx context.Context) (string, error) {
			return problemOf(verifySnapshot(ctx, a, &snapshot.Rehearsal{File: r.Own.Name, Key: key}, in.Check, warn))
		}
	}
	if err := workflow.Run(ctx, autosnapshot.RunPhases(), r, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	result := &SnapshotScheduleResult{Enabled: autosnapshot.Made(ctx, m.Host)}
	if keyless != nil {
		keyless.prune(ctx)
	} else if r.Saved && in.VerifyEvery > 0 && r.Verify == nil {
		notify(m.Warning("no restore is rehearsed: this machine has no etcd binary that only root can change"))
	}
	if r.Saved {
		result.Saved, result.Verified = r.Own.Name, r.Own.Verified.After(r.Own.Time)
		if result.Verified {
			result.Problem = r.Own.Problem
		}
	}
	return result, nil
}

// completeRun gives a run of the user's schedule this node's latest snapshot, and the way to save the next.
func completeRun(ctx context.Context, a *app.App, in SnapshotScheduleInput, lock sealed.Lock, r *autosnapshot.Run,
	warn func(workflow.Event),
) error {
	clock := a.Now().Add(autosnapshot.Skew) // a later snapshot was saved with a wrong one
	latest, err := snapshot.Latest(ctx, a.Host, in.Directory, r.Node, clock)
	if !latest.Keyless {
		r.Own.Time, r.Own.Name = latest.Time, latest.Name
	}
	r.Save = func(ctx context.Context) (at time.Time, name string, err error) {
		// The disk must have space for the new one.
		old := SnapshotRemoveInput{Directory: in.Directory, Keep: max(in.Keep-1, 1), proven: r.Own.Proven}
		if _, err := SnapshotRemove(ctx, a, old, warn); err != nil {
			workflow.Warn(ctx, "old snapshots are not removed: "+textfile.Foreign(app.WithoutPhase(err).Error())) // a bucket can forbid it
		}
		s, err := SnapshotSave(ctx, a, SnapshotSaveInput{
			Directory: in.Directory, Passphrase: lock.Passphrase, Recipients: lock.Recipients, Plain: in.Plain, Scheduled: true, Datastore: true,
		}, warn)
		if err != nil {
			return at, "", err
		}
		return s.Time, s.Name, nil
	}
	return err
}

// problemOf returns why a restore would not bring back the whole cluster, "" if it would. A lack of space for the
// rehearsal says nothing about that, and is its error.
func problemOf(r *SnapshotVerifyResult, err error) (string, error) {
	_, isShort := errors.AsType[*disk.Shortage](err)
	switch {
	case isShort:
		return "", app.WithoutPhase(err)
	case err != nil:
		return err.Error(), nil
	case len(r.Problems) > 0:
		return r.Problems[0].What, nil
	}
	return "", nil
}

// SnapshotScheduleResult is the state of the timer and what a run has done.
type SnapshotScheduleResult struct {
	Enabled bool `json:"enabled"`
	// Saved is the snapshot that this run has saved, "" if none.
	Saved string `json:"saved,omitempty"`
	// Verified says that this run has rehearsed a restore of it, and Problem what was wrong.
	Verified bool           `json:"verified,omitempty"`
	Problem  string         `json:"problem,omitempty"`
	DryRun   *report.DryRun `json:"dryRun,omitempty"`
}

// Code is 1 if the snapshot could not be restored.
func (r *SnapshotScheduleResult) Code() faults.Code { return app.FailedUnless(r.Problem == "") }

// Text writes the result for people.
func (r *SnapshotScheduleResult) Text(w io.Writer) error {
	p := report.To(w)
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
	case r.Saved != "":
		p.Line("saved %s", r.Saved)
		switch {
		case r.Problem != "":
			p.Line("It could not be restored: %s", r.Problem)
		case r.Verified:
			p.Line("A restore would bring back the cluster.")
		}
	case r.Enabled:
		p.Line("This run has saved no snapshot. To see the latest one of the cluster: hactl status")
	default:
		p.Line("This node saves no snapshots by itself.")
	}
	return p.Err
}
