package health

import (
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Renewal is the timer that renews the certificates of this node.
type Renewal struct {
	Enabled bool `json:"enabled"`
	// Last is when the last run began, nil if there was none.
	Last *time.Time `json:"last,omitempty"`
	// Renewed are the certificates that it renewed, Error is why it failed.
	Renewed []string `json:"renewed,omitempty"`
	Error   string   `json:"error,omitempty"`
	// Next is when the next run begins, nil if that is not known.
	Next *time.Time `json:"next,omitempty"`
}

// Print writes one line, and a second one for a failure.
func (r *Renewal) Print(p *report.Printer) {
	if !r.Enabled && r.Last == nil {
		p.Line("renewal of certificates  off; to enable it: hactl certs auto enable")
		return
	}
	parts := []string{"on"}
	if !r.Enabled {
		parts[0] = "off"
	}
	if r.Last != nil {
		result := "nothing to renew"
		if len(r.Renewed) > 0 {
			result = "renewed " + strings.Join(r.Renewed, " ")
		}
		if r.Error != "" {
			result = "failed"
		}
		parts = append(parts, "last run "+r.Last.Format(time.DateTime)+" ("+result+")")
	}
	if r.Next != nil {
		parts = append(parts, "next run "+r.Next.Format(time.DateTime))
	}
	p.Line("renewal of certificates  %s", strings.Join(parts, ", "))
	if r.Error != "" {
		p.Line("  %s", r.Error)
	}
}

// renewal judges the last run of the timer.
func (r *Report) renewal() []faults.Finding {
	if r.Renewal == nil || r.Renewal.Error == "" {
		return nil
	}
	return []faults.Finding{faults.Finding{Code: faults.RenewalFailed, What: "the last renewal of certificates failed: " + r.Renewal.Error}.With(
		faults.Here.Run("run it again", "hactl certs auto run"),
		faults.Here.Look("see what it did", "journalctl -u hactl-certs"))}
}
