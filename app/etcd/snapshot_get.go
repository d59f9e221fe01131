package etcd

import (
	"context"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/recreate"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// SnapshotGetInput is what SnapshotGet needs from its caller.
type SnapshotGetInput struct {
	File       string
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Namespace and Kinds select the objects; see recreate.ParseQuery.
	Namespace string
	Kinds     []string
}

// SnapshotGet returns objects of a snapshot as YAML. It changes nothing, and takes no lock.
func SnapshotGet(ctx context.Context, a *app.App, in SnapshotGetInput, notify func(workflow.Event)) (*SnapshotGetResult, error) {
	query, err := recreate.ParseQuery(in.Namespace, in.Kinds)
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t := &snapshot.Extraction{
		Host: m.Host, File: in.File, Key: sealed.Key{Passphrase: in.Passphrase, Identities: in.Identities}, Query: query,
		APIServer: func(ctx context.Context) string { return programOf(ctx, m, podProcesses(ctx, m, roster.APIServer)) },
	}
	defer t.Close()
	if err := workflow.Run(ctx, snapshot.ExtractionPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &SnapshotGetResult{Snapshot: t.Name, Time: t.Time, Result: *t.Result}
	if r.Missing {
		dir := s3.Dir(in.File)
		list, _ := snapshot.List(ctx, m.Host, dir) // the list is only a hint
		for _, s := range list {
			r.OfferIfOlder(s3.Join(dir, s.Name), s.Time)
		}
	}
	return r, nil
}

// SnapshotGetResult has objects of a snapshot, among them Secrets in clear.
type SnapshotGetResult struct {
	// Snapshot is the one that was read, and Time is when it was saved.
	Snapshot string    `json:"snapshot"`
	Time     time.Time `json:"time"`
	recreate.Result
	// Older names the snapshots that may have what is missing, the latest first.
	Older []string `json:"olderSnapshots,omitempty"`
}

// OfferIfOlder adds a snapshot to Older if it was saved before this one.
func (r *SnapshotGetResult) OfferIfOlder(name string, saved time.Time) {
	if saved.Before(r.Time) {
		r.Older = append(r.Older, name)
	}
}

// Code is 1 if something that was asked for is not printed.
func (r *SnapshotGetResult) Code() faults.Code { return app.FailedUnless(len(r.Problems) == 0) }

// Document says that the text is for kubectl.
func (*SnapshotGetResult) Document() {}

// Text writes the YAML.
func (r *SnapshotGetResult) Text(w io.Writer) error {
	_, err := io.WriteString(w, r.YAML)
	return err
}

// Remarks writes what people need to know about the YAML.
func (r *SnapshotGetResult) Remarks(w io.Writer) error {
	p := report.To(w)
	p.Line("Objects from %s, as of %s: %d", r.Snapshot, r.Time.UTC().Format(time.RFC3339), r.Objects)
	r.Print(p)
	switch {
	case !r.Missing:
	case len(r.Older) == 0:
		p.Line("Found no older snapshot.")
	default:
		p.Line("An older snapshot may have more:")
	}
	for _, name := range r.Older {
		p.Line("    %s", name)
	}
	return p.Err
}
