package etcd

import (
	"cmp"
	"io"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// SnapshotSaveResult is the snapshot that was written.
type SnapshotSaveResult struct {
	snapshot.Stored
	// Member is the one whose database it has.
	Member string `json:"member"`
}

// Text writes the result for people.
func (r *SnapshotSaveResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	p.Line("%s (%s) has %d keys at revision %d, from etcd member %q.", r.Name, report.Size(r.Size), r.Keys, r.Revision, r.Member)
	if !r.Encrypted {
		p.Line("It is not encrypted, and anyone who can read it controls the cluster.")
	}
	if s3.IsObject(r.Name) {
		p.Line("To verify it, with the same --s3 flags:")
		p.Line("  hactl etcd snapshot inspect %s", r.Name)
		return p.Err
	}
	p.Line("Copy it to a place that survives this machine. To verify a copy:")
	p.Line("  hactl etcd snapshot inspect FILE")
	return p.Err
}

// SnapshotListResult lists snapshots, the latest first.
type SnapshotListResult struct {
	Directory string            `json:"directory"`
	Snapshots []snapshot.Stored `json:"snapshots"`
}

// Text writes the result for people.
func (r *SnapshotListResult) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Snapshots) == 0 {
		p.Line("%s has no snapshots.", r.Directory)
		return p.Err
	}
	p.Table("NAME\tTIME\tSIZE\tREVISION\tKUBERNETES\tCLUSTER", func(row func(...string)) {
		for _, s := range r.Snapshots {
			row(s.Name, s.Time.Format(time.RFC3339), report.Size(s.Size), strconv.FormatInt(s.Revision, 10), cmp.Or(s.KubernetesVersion, "-"), s.ClusterID)
		}
	})
	return p.Err
}

// SnapshotInspectResult is what is in a snapshot that was verified.
type SnapshotInspectResult struct{ snapshot.Inspected }

// Text writes the result for people.
func (r *SnapshotInspectResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%s is complete and unchanged.", r.Name)
	p.Line("")
	p.Line("time        %s", r.Time.Format(time.RFC3339))
	p.Line("node        %s", r.Node)
	p.Line("cluster     %s", r.ClusterID)
	p.Line("database    %d keys at revision %d", r.Keys, r.Revision)
	p.Line("etcd        %s", r.EtcdVersion)
	p.Line("kubernetes  %s", cmp.Or(r.KubernetesVersion, "-"))
	p.Line("")
	p.Table("BYTES\tSHA-256\tPART", func(row func(...string)) {
		for _, part := range r.Parts {
			row(strconv.FormatInt(part.Size, 10), part.SHA256, part.Name)
		}
	})
	return p.Err
}

// SnapshotCopyResult is the copy of a snapshot.
type SnapshotCopyResult struct{ snapshot.Stored }

// Text writes the result for people.
func (r *SnapshotCopyResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%s (%s) is a whole copy.", r.Name, report.Size(r.Size))
	if !r.Encrypted {
		p.Line("It is not encrypted, and anyone who can read it controls the cluster.")
	}
	return p.Err
}

// SnapshotRemoveResult says which snapshots were removed.
type SnapshotRemoveResult struct {
	Removed []string `json:"removed"`
	// Kept is how many snapshots remain: of the cluster, and after a prune of this node.
	Kept   int  `json:"kept"`
	DryRun bool `json:"dryRun"`
}

// Text writes the result for people.
func (r *SnapshotRemoveResult) Text(w io.Writer) error {
	p := report.To(w)
	what := "removed"
	if r.DryRun {
		what = "would remove"
	}
	for _, name := range r.Removed {
		p.Line("%s %s", what, name)
	}
	p.Line("%d kept", r.Kept)
	return p.Err
}
