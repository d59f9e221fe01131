package removal

import (
	"fmt"
	"io"
	"strconv"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/report"
)

// Report is what node remove did or, in a dry run, would do.
type Report struct {
	Node string `json:"node"`
	// Worker says that the node was not a control plane.
	Worker bool `json:"worker"`
	// Members are the etcd members that are gone.
	Members []RemovedMember `json:"etcdMembers"`
	// Etcd is what the removal means for etcd; nil if etcd is external.
	Etcd *Tolerance `json:"etcd,omitempty"`
	// Objects are those that were deleted: "Node cp-2",
	// "Lease kube-node-lease/cp-2".
	Objects []string       `json:"deleted"`
	DryRun  *report.DryRun `json:"dryRun,omitempty"`
}

// RemovedMember is an etcd member as it was.
type RemovedMember struct {
	// ID is hexadecimal.
	ID string `json:"id"`
	// Name is empty for a member that never started.
	Name     string   `json:"name,omitempty"`
	PeerURLs []string `json:"peerURLs"`
	Learner  bool     `json:"learner"`
	// Answered says that it was alive.
	Answered bool `json:"answered"`
}

// Report returns what the phases did. DryRun is nil for a real run.
func (t *Task) Report(dryRun *report.DryRun) *Report {
	r := &Report{Node: t.Name, Members: []RemovedMember{}, Objects: append([]string{}, t.Result.Objects...), Worker: t.Result.Worker, DryRun: dryRun}
	for _, m := range t.Result.Members {
		r.Members = append(r.Members, RemovedMember{
			ID: strconv.FormatUint(m.ID, 16), Name: m.Name, PeerURLs: append([]string{}, m.PeerURLs...),
			Learner: m.Learner, Answered: m.Err == nil,
		})
	}
	if t.Etcd != nil {
		before, after := t.Result.VotersBefore, t.Result.VotersAfter
		r.Etcd = &Tolerance{
			VotersBefore: before, VotersAfter: after,
			Before: etcd.Tolerance(before), After: etcd.Tolerance(after),
		}
	}
	return r
}

// Tolerance says how many voting members there are and how many of them may
// fail, before and after a change.
type Tolerance struct {
	VotersBefore int `json:"votersBefore"`
	VotersAfter  int `json:"votersAfter"`
	Before       int `json:"toleranceBefore"`
	After        int `json:"toleranceAfter"`
}

// String is one line for people.
func (t Tolerance) String() string {
	if t.VotersBefore == t.VotersAfter {
		return fmt.Sprintf("etcd: %s as before, failure tolerance %d", etcd.Voting(t.VotersAfter), t.After)
	}
	return fmt.Sprintf("etcd: %d → %s, failure tolerance %d → %d", t.VotersBefore, etcd.Voting(t.VotersAfter), t.Before, t.After)
}

// Text writes the result for people.
func (r *Report) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		r.tolerance(p)
		return p.Err
	}
	p.Line("")
	p.Line("Node %s is out of the cluster.", r.Node)
	for _, m := range r.Members {
		what := m.Name
		if what == "" {
			what = "that never started"
		}
		p.Line("  etcd member %s (%s) removed", what, m.ID)
	}
	for _, o := range r.Objects {
		p.Line("  %s deleted", o)
	}
	r.tolerance(p)
	p.Line("Before its machine joins again, clean it up: hactl reset")
	return p.Err
}

func (r *Report) tolerance(p *report.Printer) {
	if r.Etcd == nil || r.Worker {
		return
	}
	p.Line("")
	p.Line("%s", r.Etcd)
	switch after := r.Etcd.VotersAfter; {
	case after == 2:
		p.Line("With two, the failure of either stops etcd: join a third control plane soon; its command:")
		p.Line("  hactl token create --control-plane")
	case after > 2 && after%2 == 0:
		p.Line("%d tolerate no more failures than %d: one more control plane would raise it.", after, after-1)
	}
}
