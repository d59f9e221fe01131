package certs

import (
	"io"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/renewal"
)

// RenewResult is what was renewed.
type RenewResult struct {
	// Settings says where algorithm, validity and names come from.
	Settings string           `json:"settings"`
	Items    []renewal.Result `json:"items,omitempty"`
	// Backup is the directory with the old files, "" if nothing was renewed.
	Backup string `json:"backup,omitempty"`
	// Restarted are components, Served the addresses that serve the new certificates.
	Restarted []string `json:"restarted,omitempty"`
	Served    []string `json:"served,omitempty"`
	// KubeletDown says that only files were changed.
	KubeletDown bool `json:"kubeletDown,omitempty"`
	// Waiting says what this node's control plane waits for.
	Waiting string `json:"waiting,omitempty"`
	// Silent are workers whose certificates have probably expired, too.
	Silent []string `json:"silentWorkers,omitempty"`
	// External are due, too, but an external CA has to sign them.
	External []string `json:"external,omitempty"`
	// Requests are the signing requests for an external CA.
	Requests []string       `json:"requests,omitempty"`
	DryRun   *report.DryRun `json:"dryRun,omitempty"`
}

func (r *RenewResult) renewed() (n int) {
	for _, it := range r.Items {
		if it.State == renewal.Renewed {
			n++
		}
	}
	return n
}

// Text writes the result for people.
func (r *RenewResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	if r.Requests != nil {
		p.Line("Sign each request with the external CA, and save the certificate next to it as NAME.crt:")
		for _, file := range r.Requests {
			p.Line("  %s", file)
		}
		p.Line("")
		p.Line("Then: hactl certs renew … --from %s", path.Dir(r.Requests[0]))
		return p.Err
	}
	width := 0
	for _, it := range r.Items {
		width = max(width, len(it.Name))
	}
	for _, it := range r.Items {
		text := it.Why
		if it.Expires != nil && text == "" {
			text = "until " + it.Expires.UTC().Format(time.DateTime)
		}
		p.Line("  %-*s  %-7s  %s", width, it.Name, it.State, text)
	}
	p.Line("")
	if r.renewed() == 0 {
		p.Line("Nothing to renew.")
		return p.Err
	}
	if r.Backup != "" && r.DryRun == nil {
		p.Line("The old files are in %s. To put them back: hactl certs restore", r.Backup)
	}
	if len(r.Restarted) > 0 {
		p.Line("Restarted: %s.", strings.Join(r.Restarted, ", "))
	}
	if r.KubeletDown {
		p.Line("The kubelet does not run, so only files were changed.")
	}
	if r.Waiting != "" {
		p.Line("%s. Run the same command there.", r.Waiting)
	}
	if len(r.Silent) > 0 {
		p.Line("")
		p.Line("These workers do not report; their certificates have probably expired, too: %s", report.Names(r.Silent, report.Most))
		p.Line("To let them in again, run on each of them what this prints: hactl token create --print-join-command")
	}
	if len(r.External) > 0 {
		p.Line("")
		p.Line("Not renewed, because an external CA signs them: %s", strings.Join(r.External, ", "))
		for _, fix := range renewal.ExternalFixes("all") {
			p.Line("  %s", fix)
		}
	}
	if r.DryRun != nil {
		r.DryRun.Print(p)
	}
	return p.Err
}
