package node

import (
	"cmp"
	"context"
	"io"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/node/wipe"
)

// WipeInput is what Wipe needs from its caller.
type WipeInput struct {
	// Begin records the removal of a host that is still in the cluster under that name, and deletes nothing.
	Begin string
	// Spare are the user's files, and SnapshotDir is a further directory with snapshots. Both go with Begin.
	Spare       []string
	SnapshotDir string
	// Cluster is the one that goes on. What it leaves out comes from the record.
	Cluster wipe.Cluster
	DryRun  bool
}

// WipeResult is the result of Wipe.
type WipeResult struct {
	nodeinfo.Wiped
	DryRun *report.DryRun `json:"dryRun,omitempty"`
}

// Wipe deletes what a removed control plane or etcd host has of its cluster. Its caller has proven that the others
// work. On a host whose removal has not begun, or has ended, it only lists what there is.
func Wipe(ctx context.Context, a *app.App, in WipeInput, notify func(workflow.Event)) (*WipeResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl node wipe")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	record, err := wipe.Read(ctx, m.Host)
	if err != nil && in.Begin == "" { // a beginning replaces a damaged record
		return nil, err
	}
	t := &wipe.Task{Host: m.Host, Record: cmp.Or(record, &wipe.Record{})}
	var list []workflow.Phase[wipe.Task]
	switch {
	case in.Begin != "":
		if err := describeLeaving(ctx, m, in, t.Record); err != nil {
			return nil, err
		}
		list = append(list, wipe.BeginPhase())
	case record != nil:
		record.Cluster.EtcdID = cmp.Or(in.Cluster.EtcdID, record.Cluster.EtcdID)
		record.Cluster.Created = cmp.Or(in.Cluster.Created, record.Cluster.Created)
		list = append(list, wipe.Phase())
	}
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &WipeResult{DryRun: m.Report()}
	if in.Begin == "" {
		r.Wiped = nodeinfo.Wiped{Deleted: t.Deleted, Kept: t.Record.Kept(ctx, m.Host)}
	}
	return r, nil
}

// describeLeaving completes the record of an earlier attempt, or an empty one.
func describeLeaving(ctx context.Context, m *app.Machine, in WipeInput, r *wipe.Record) error {
	role := inspect(ctx, m).Role
	if role == nodeinfo.ControlPlane || role == nodeinfo.EtcdHost {
		r.Role = role
	}
	if r.Role == "" {
		return faults.CodeUsage.Fault("this machine is neither a control plane nor an etcd host", nil)
	}
	r.Node = in.Begin
	r.Spared = in.Spare
	r.AddSnapshotDirs(in.SnapshotDir, autosnapshot.Directory(ctx, m.Host))
	r.Foreign = append(r.Foreign, usercopy.Credentials(ctx, m.Host)...)
	wipe.Describe(ctx, m.Host, r)
	r.KeysInUse = nil // hactl cluster looks which keys the others have
	return nil
}

// readLeaving describes an unfinished removal.
func (s *survey) readLeaving(ctx context.Context) {
	record, err := wipe.Read(ctx, s.m.Host)
	if s.Role == nodeinfo.None { // in a cluster, the record means nothing until a removal begins again
		s.ok(err)
	}
	if record != nil {
		s.Leaving = &nodeinfo.Leaving{Node: record.Node, LastCopies: record.LastCopies(ctx, s.m.Host)}
	}
}

// Text writes the result for people.
func (r *WipeResult) Text(w io.Writer) error {
	p := report.To(w)
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
	case len(r.Deleted) == 0:
		p.Line("Nothing was deleted.")
	default:
		for _, name := range r.Deleted {
			p.Line("deleted %s", textfile.Foreign(name))
		}
	}
	for _, k := range r.Kept {
		p.Line("stays: %s: %s", textfile.Foreign(k.Path), k.Content)
	}
	return p.Err
}
