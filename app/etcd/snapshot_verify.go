package etcd

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/sealed"
	"github.com/hactl/hactl/phases/snapshot"
)

// SnapshotVerify rehearses a restore of an archive in a temporary directory.
func SnapshotVerify(ctx context.Context, a *app.App, file string, passphrase func() (config.Secret, error), identities []config.Secret, notify func(phases.Event)) (*SnapshotVerifyResult, error) {
	return verifySnapshot(ctx, a, file, sealed.Key{Passphrase: passphrase, Identities: identities}, 0, notify)
}

// verifySnapshot is SnapshotVerify, and leaves so many percent of the disk free.
func verifySnapshot(ctx context.Context, a *app.App, file string, key sealed.Key, spare int64, notify func(phases.Event)) (_ *SnapshotVerifyResult, err error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t := &snapshot.Rehearsal{Host: m.Host, File: file, Key: key, Program: etcdProgram(ctx, m), Spare: spare, Now: m.Now}
	if t.Program == "" {
		return nil, phases.CodeUsage.Fault("this machine has no etcd to restore the snapshot with", nil,
			"run this on a control plane or an etcd host whose member is running, or install etcd where only root can change it",
			"verify the file without a restore: hactl etcd snapshot inspect "+file)
	}
	began := m.Now()
	defer func() { err = errors.Join(err, t.Close()) }()
	if err := phases.Run(ctx, snapshot.RehearsalPhases(), t, phases.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &SnapshotVerifyResult{
		Stored: t.Stored, Objects: t.Objects, Decrypted: t.Encrypted, External: t.External,
		Problems: append([]phases.Finding{}, t.Findings...), Seconds: m.Now().Sub(began).Seconds(),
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
	// Problems are why a restore would not bring back the whole cluster.
	Problems []phases.Finding `json:"problems"`
	Seconds  float64          `json:"seconds"`
}

// Code is 1 if there are problems.
func (r *SnapshotVerifyResult) Code() phases.Code { return app.FailedUnless(len(r.Problems) == 0) }

// Text writes the result for people.
func (r *SnapshotVerifyResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	p.Line("etcd has restored %s in %s: %d keys at revision %d.", r.Name, time.Duration(r.Seconds*float64(time.Second)).Round(100*time.Millisecond), r.Keys, r.Revision)
	p.Line("%d objects of Kubernetes, %d of them decrypted", r.Objects, r.Decrypted)
	if r.External > 0 {
		p.Line("%d objects can only be decrypted by the KMS of the API server. They were not checked.", r.External)
	}
	for _, f := range r.Problems {
		p.Line("problem: %s", f.What)
		if f.Why != "" {
			p.Line("    why  %s", f.Why)
		}
		for _, fix := range f.Fix {
			p.Line("    fix  %s", fix)
		}
	}
	if len(r.Problems) == 0 {
		p.Line("A restore would bring back the cluster.")
	}
	return p.Err
}
