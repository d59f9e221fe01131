package health

import (
	"fmt"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Snapshots are those that the control planes save on a schedule.
type Snapshots struct {
	// EverySeconds is the time between two of them.
	EverySeconds int64 `json:"everySeconds"`
	// Latest is when the latest was saved, on Node; nil if there is none.
	Latest *time.Time `json:"latest,omitempty"`
	Node   string     `json:"node,omitempty"`
	// Verified is when VerifiedOn last rehearsed a restore, nil if no node has; Problem is
	// what was wrong, "" if nothing was.
	Verified   *time.Time `json:"verified,omitempty"`
	VerifiedOn string     `json:"verifiedOn,omitempty"`
	Problem    string     `json:"problem,omitempty"`
	// Keyless says that they are not encrypted, and only on the hosts. AwaitsFirst says that their timer is too new to have one.
	Keyless     bool `json:"keyless,omitempty"`
	AwaitsFirst bool `json:"awaitsFirst,omitempty"`
	// Hindrance is why HinderedOn has not saved the last keyless one that was due, such as a full disk.
	Hindrance  string `json:"hindrance,omitempty"`
	HinderedOn string `json:"hinderedOn,omitempty"`
}

func (s *Snapshots) period() time.Duration { return time.Duration(s.EverySeconds) * time.Second }

func (s *Snapshots) isOverdue(now time.Time) bool {
	return s.Latest == nil || now.Sub(*s.Latest) > 2*s.period()
}

// snapshotAdvice says why keyless snapshots are missing. Nobody has asked for them, so the cluster stays healthy.
func (r *Report) snapshotAdvice() []string {
	s := r.Snapshots
	if s == nil || s.Hindrance == "" || !s.isOverdue(r.At) {
		return nil
	}
	lack := "there is no backup"
	if s.Latest != nil {
		lack = "the latest backup is " + span(r.At.Sub(*s.Latest)) + " old"
	}
	return []string{fmt.Sprintf("%s: %q saves no snapshot, because %s; change that, or schedule encrypted snapshots to another place",
		lack, s.HinderedOn, textfile.Foreign(s.Hindrance))}
}

// Print writes one line, and a second one about the latest rehearsal of a restore.
func (s *Snapshots) Print(p *report.Printer, now time.Time) {
	if s.Latest == nil {
		p.Line("latest snapshot        none")
		return
	}
	hint := ""
	if s.Keyless {
		hint = "; keep a copy elsewhere"
	}
	p.Line("latest snapshot        %s ago, on %q%s", span(now.Sub(*s.Latest)), s.Node, hint)
	if s.Verified == nil {
		return
	}
	result := "proven"
	if s.Problem != "" {
		result = "failed"
	}
	p.Line("restore %s         %s ago, on %q", result, span(now.Sub(*s.Verified)), s.VerifiedOn)
}

// snapshots judges the age of the latest snapshot, and the latest rehearsal of a restore.
func (r *Report) snapshots() (list []faults.Finding) {
	if r.Snapshots == nil {
		return nil
	}
	if s := r.Snapshots; s.Verified != nil && s.Problem != "" {
		list = append(list, faults.Finding{
			Code: faults.RestoreFailed,
			What: fmt.Sprintf("a snapshot that %q has saved could not be restored: %s", s.VerifiedOn, textfile.Foreign(s.Problem)),
		}.With(
			faults.LookOn(s.VerifiedOn, "on that node", "journalctl -u hactl-snapshots"),
			faults.Say("correct what is wrong there; the next scheduled snapshot is verified, too")))
	}
	if s := r.Snapshots; !s.isOverdue(r.At) || s.AwaitsFirst || s.Hindrance != "" {
		return list
	}
	every := r.Snapshots.period()
	f := faults.Finding{Code: faults.SnapshotOverdue, What: "snapshots are scheduled, but there is none"}.With(
		faults.EachControlPlane.Look("see why on each control plane", "journalctl -u hactl-snapshots"),
		faults.Here.Run("save one now, on one of them", "systemctl start hactl-snapshots"))
	if latest := r.Snapshots.Latest; latest != nil {
		f.What = fmt.Sprintf("the latest snapshot is %s old, although one is scheduled every %s", span(r.At.Sub(*latest)), span(every))
	}
	return append(list, f)
}
