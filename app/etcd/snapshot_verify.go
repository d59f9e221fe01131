package etcd

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// RestoreCheck returns why a recovery would refuse a snapshot; see recover.Check.
type RestoreCheck func(context.Context, *app.App, *snapshot.Content) error

// SnapshotVerifyInput is what SnapshotVerify needs from its caller.
type SnapshotVerifyInput struct {
	File       string
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Check may be nil.
	Check RestoreCheck
}

// SnapshotVerify rehearses a restore of an archive in a temporary directory, with the checks of a recovery.
func SnapshotVerify(ctx context.Context, a *app.App, in SnapshotVerifyInput, notify func(workflow.Event)) (*SnapshotVerifyResult, error) {
	t := &snapshot.Rehearsal{File: in.File, Key: sealed.Key{Passphrase: in.Passphrase, Identities: in.Identities}}
	return verifySnapshot(ctx, a, t, in.Check, notify)
}

// verifySnapshot completes a rehearsal that has its file and key, and runs it.
func verifySnapshot(ctx context.Context, a *app.App, t *snapshot.Rehearsal, check RestoreCheck, notify func(workflow.Event)) (_ *SnapshotVerifyResult, err error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t.Host, t.Program, t.Now = m.Host, etcdProgram(ctx, m), m.Now
	if check != nil {
		t.Check = func(ctx context.Context, c *snapshot.Content) *faults.Finding {
			err := check(ctx, a, c)
			if err == nil {
				return nil
			}
			x := app.Explain(err)
			return &faults.Finding{What: "hactl recover would refuse it: " + x.What, Why: x.Why, Fix: x.Fix}
		}
	}
	if t.Program == "" && !nodefiles.Any(ctx, m.Host, nodefiles.KineSettings) { // a restore into SQL starts no etcd
		return nil, faults.CodeUsage.Fault("this machine has no etcd to restore the snapshot with", nil,
			"run this on a control plane or an etcd host whose member is running, or install etcd where only root can change it",
			"verify the file without a restore: hactl etcd snapshot inspect "+t.File)
	}
	began := m.Now()
	defer func() { err = errors.Join(err, t.Close()) }()
	if err := workflow.Run(ctx, snapshot.RehearsalPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &SnapshotVerifyResult{
		Stored: t.Stored, Objects: t.Objects, Decrypted: t.Encrypted, External: t.External, KeysElsewhere: t.KeysElsewhere,
		Problems: append([]faults.Finding{}, t.Findings...), Seconds: m.Now().Sub(began).Seconds(),
	}, nil
}

// SnapshotVerifyResult is the result of a rehearsed restore.
type SnapshotVerifyResult struct {
	snapshot.Stored
	// Objects counts the objects of Kubernetes, Decrypted those that were encrypted, and
	// External those that only a KMS can decrypt.
	Objects   int `json:"objects"`
	Decrypted int `json:"decryptedObjects"`
	External  int `json:"kmsObjects"`
	// KeysElsewhere counts the encrypted objects in the snapshot of an etcd host, which has no keys for them.
	KeysElsewhere int `json:"objectsWithKeysElsewhere,omitempty"`
	// Problems are why a restore would not bring back the whole cluster.
	Problems []faults.Finding `json:"problems"`
	Seconds  float64          `json:"seconds"`
}

// Code is 1 if there are problems.
func (r *SnapshotVerifyResult) Code() faults.Code { return app.FailedUnless(len(r.Problems) == 0) }

// Text writes the result for people.
func (r *SnapshotVerifyResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	p.Line("etcd has restored %s in %s: %d keys at revision %d.", r.Name, time.Duration(r.Seconds*float64(time.Second)).Round(100*time.Millisecond), r.Keys, r.Revision)
	p.Line("%d objects of Kubernetes, %d of them decrypted", r.Objects, r.Decrypted)
	if r.External > 0 {
		p.Line("%d objects can only be decrypted by the KMS of the API server. They were not checked.", r.External)
	}
	if r.KeysElsewhere > 0 {
		p.Line("%d objects are encrypted with keys that only the control planes and their snapshots have. They were not checked.", r.KeysElsewhere)
	}
	for _, f := range r.Problems {
		p.Line("problem: %s", f.What)
		if f.Why != "" {
			p.Line("    why  %s", f.Why)
		}
		for _, fix := range f.Fix.Texts() {
			p.Line("    fix  %s", fix)
		}
	}
	if len(r.Problems) == 0 {
		p.Line("A restore would bring back the cluster.")
	}
	return p.Err
}
