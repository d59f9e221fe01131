package etcdmaintenance

import (
	"context"
	"io"

	"github.com/hactl/hactl/internal/report"
)

// Result is what upkeep has gained or, in a dry run, would gain at least.
type Result struct {
	DryRun bool `json:"dryRun,omitempty"`
	// Members are those that answered before.
	Members []Sizes `json:"members"`
	// Leader is the name of the member that leads.
	Leader string `json:"leader,omitempty"`
	// Repaired says that etcd refused writes before, and accepts them now.
	Repaired bool `json:"repaired,omitempty"`
}

// Sizes are those of a member's database, in bytes. Size is that of the file, InUse the
// part in use.
type Sizes struct {
	Name        string `json:"name"`
	SizeBefore  int64  `json:"sizeBytesBefore"`
	Size        int64  `json:"sizeBytes"`
	InUseBefore int64  `json:"inUseBytesBefore"`
	InUse       int64  `json:"inUseBytes"`
}

// Result compares the members with how preflight found them. It is empty if none answers:
// the run has done its work.
func (t *Task) Result(ctx context.Context, dryRun bool) *Result {
	r, _ := t.Etcd.Health(ctx)
	result := &Result{DryRun: dryRun, Members: []Sizes{}, Leader: leader(r).Title(), Repaired: t.full && !dryRun}
	for _, m := range t.before.Members {
		if now, _ := r.Find(m.ID); m.Err == nil && now.ID != 0 && now.Err == nil {
			result.Members = append(result.Members, Sizes{m.Title(), m.Size, now.Size, m.InUse, now.InUse})
		}
	}
	return result
}

// Text writes the result for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	if r.DryRun {
		p.Line("After a real run, it would be so, or better:")
	}
	p.Line("%-20s  %-20s  %s", "ETCD", "SIZE", "IN USE")
	var freed int64
	for _, m := range r.Members {
		freed += m.SizeBefore - m.Size
		p.Line("%-20s  %-20s  %s", m.Name, change(m.SizeBefore, m.Size), change(m.InUseBefore, m.InUse))
	}
	if freed > 0 {
		p.Line("%s freed.", report.Size(freed))
	}
	if r.Leader != "" {
		p.Line("%s leads.", r.Leader)
	}
	if r.Repaired {
		p.Line("etcd accepts writes again.")
	}
	return p.Err
}

func change(before, after int64) string {
	if a, b := report.Size(before), report.Size(after); a != b {
		return a + " → " + b
	}
	return report.Size(after)
}
