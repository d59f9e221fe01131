package etcd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/health"
)

// HostResult is the result of Init and Join.
type HostResult struct {
	Node    string `json:"node"`
	URL     string `json:"url"` // for clients
	Runtime string `json:"runtime,omitempty"`
	// Voters is how many members vote, Tolerance how many of them may fail;
	// both are zero if etcd was not asked.
	Voters    int `json:"voters,omitempty"`
	Tolerance int `json:"tolerance"`
	// Before is how many voted before this run, zero if it changed nothing.
	Before int            `json:"votersBefore,omitempty"`
	DryRun *report.DryRun `json:"dryRun,omitempty"`

	only, first bool
	lists       *serverLists
}

func (h *Hoster) Result(ctx context.Context, s *HostTasks) *HostResult {
	t := &s.Member
	r := &HostResult{
		Node: t.Name, URL: t.ClientURL(), Runtime: string(t.Runtime),
		Before: t.Before(), only: len(h.In.Only) > 0, first: len(h.In.Endpoints) == 0, DryRun: h.Report(),
	}
	if r.DryRun != nil {
		return r
	}
	if r.only {
		return r
	}
	// The run has done its work: an error while reading what is only shown does
	// not fail it.
	cluster, hangUp, err := h.etcd(ctx, []string{t.ClientURL()})
	if err != nil {
		return r
	}
	defer func() { _ = hangUp() }()
	if members, err := cluster.Members(ctx); err == nil {
		r.Voters = etcd.Voters(members)
		r.Tolerance = etcd.Tolerance(r.Voters)
		if !r.first {
			r.lists = h.compareLists(ctx, members, nil)
		}
	}
	return r
}

// Text writes the result for people.
func (r *HostResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	if r.only {
		return nil
	}
	p.Line("")
	p.Line("etcd runs on %s, at %s.", r.Node, r.URL)
	if r.Voters > 0 {
		before := ""
		if r.Before > 0 {
			before = fmt.Sprintf(" (before: %d, of which %d might)", r.Before, etcd.Tolerance(r.Before))
		}
		p.Line("Its cluster has %s; %d may fail%s.", etcd.Voting(r.Voters), r.Tolerance, before)
	}
	if r.Runtime == string(etcdhost.Systemd) {
		p.Line("Its service: systemctl status %s", etcdmember.UnitName)
	}
	r.lists.print(p)
	if r.first {
		p.Line("")
		p.Line("Make it three or five. For each further host, here:")
		r.Joins(p)
		p.Line("")
		p.Line("Then, for the first control plane, here:")
		p.Line("  hactl etcd credentials export")
	}
	return p.Err
}

// Joins writes the commands with which a host joins.
func (r *HostResult) Joins(p *report.Printer) {
	p.Line("  hactl etcd credentials export --for-member NAME=ADDRESS --file NAME.age")
	p.Line("  scp NAME.age root@ADDRESS:")
	p.Line("and there:")
	p.Line("  hactl etcd credentials import NAME.age")
	p.Line("  hactl etcd join %s", r.URL)
}

// StatusResult is the health of the etcd cluster, seen from one of its hosts.
type StatusResult struct {
	health.Etcd
	// Healthy says that nothing needs attention.
	Healthy bool `json:"healthy"`
	// Problems are what needs attention, a line each.
	Problems []string `json:"needsAttention"`
	// Advice is what a person should know, though nothing is wrong.
	Advice []string `json:"advice,omitempty"`

	remove string // the command that removes a member, without its name
}

// Code is the exit code that goes with the result.
func (r *StatusResult) Code() faults.Code { return app.FailedUnless(r.Healthy) }

func (r *StatusResult) judge() {
	add := func(format string, args ...any) { r.Problems = append(r.Problems, fmt.Sprintf(format, args...)) }
	switch {
	case r.Split != nil:
		fixes := faults.Fixes(r.Split.OnNodes()).Texts()
		add("%s:\n%s\n%s", r.Split.What(), r.Split, strings.Join(fixes, "\n"))
	case r.Error != "":
		add("etcd cannot be asked: %s; see: systemctl status %s kubelet", r.Error, etcdmember.UnitName)
	case r.MayFail < 0:
		add("etcd has no quorum: %d of %d voting members answer, %d are needed; nothing can be written; bring back those that do not answer", r.Answering, r.Voters, r.Quorum)
	}
	for _, m := range r.Members {
		name := cmp.Or(m.Name, m.Address)
		switch {
		case m.Error != "":
			add("%s: %s; if it is gone for good: %s", name, m.Error, r.remove+name)
		case len(m.Alarms) > 0:
			for _, a := range m.Alarms {
				add("%s has the alarm %s; %s", name, a, strings.Join(health.AlarmFix(a, m), "; "))
			}
		case m.Role == health.Learner:
			add("%s has no vote yet: a join is under way there, or was given up", name)
		}
	}
	for _, f := range r.LinkFindings() {
		add("%s; %s", f.What, strings.Join(f.Fix.Texts(), "; "))
	}
	if what, fix := r.Space(); what != "" {
		add("%s; %s", what, strings.Join(fix, "; "))
	}
	if n := r.Voters; n > 0 && n%2 == 0 {
		add("%d voting members tolerate no more failures than %d; add one more", n, n-1)
	}
}

// Text writes the table of members, then what needs attention.
func (r *StatusResult) Text(w io.Writer) error {
	p := report.To(w)
	r.Etcd.Print(p)
	for _, a := range r.Advice {
		p.Line("advice: %s", a)
	}
	for _, line := range r.Problems {
		p.Line("")
		p.Line("%s", line)
	}
	return p.Err
}

// RemoveResult is the result of Remove.
type RemoveResult struct {
	Member string `json:"member"`
	// Found is false if etcd has no such member.
	Found  bool `json:"found"`
	DryRun bool `json:"dryRun,omitempty"`
	// Voters is how many members vote after it.
	Voters int `json:"voters"`

	lists *serverLists
}

// Text writes the result for people.
func (r *RemoveResult) Text(w io.Writer) error {
	p := report.To(w)
	switch {
	case !r.Found:
		p.Line("etcd has no member %s: there is nothing to remove.", r.Member)
	case r.DryRun:
		p.Line("A real run would remove %s.", r.Member)
	default:
		p.Line("%s is no longer a member.", r.Member)
	}
	p.Line("Then etcd has %s, of which %d may fail.", etcd.Voting(r.Voters), etcd.Tolerance(r.Voters))
	r.lists.print(p)
	return p.Err
}

// ExportResult is what was written.
type ExportResult struct {
	File      string   `json:"file,omitempty"`
	Directory string   `json:"directory,omitempty"`
	Member    string   `json:"member,omitempty"`
	Files     []string `json:"files"` // below the certificates directory
	// CACertHash is the hash of etcd's CA, which import can compare.
	CACertHash string `json:"caCertHash"`
	// Endpoints are the client URLs of the members that vote.
	Endpoints []string `json:"endpoints,omitempty"`
	// Expires is when the first of the certificates ends.
	Expires time.Time `json:"expires,omitzero"`

	address, url string
}

// Text writes the result for people.
func (r *ExportResult) Text(w io.Writer) error {
	p := report.To(w)
	there, how, what := "ADDRESS", "encrypted", "what API servers need of this etcd"
	if r.Member != "" {
		there, what = r.address, "the certificates of "+r.Member
	}
	from := cmp.Or(r.File, r.Directory)
	recurse := ""
	if r.Directory != "" {
		how, recurse = "in the clear", "-r "
	}
	p.Line("")
	if !r.Expires.IsZero() {
		p.Line("%s", app.ExpiryNote("The first of these certificates", r.Expires, "hactl help certificate-renewal.md"))
	}
	p.Line("%s holds, %s, %s. Copy it there, and remove it here:", from, how, what)
	p.Line("  scp %s%s root@%s:", recurse, from, there)
	p.Line("There:")
	p.Line("  hactl etcd credentials import %s --ca-cert-hash %s", path.Base(from), r.CACertHash)
	if r.Member != "" {
		p.Line("  hactl etcd join %s", r.url)
		return p.Err
	}
	p.Line("In the ClusterConfiguration of the first control plane:")
	p.Line("  etcd:")
	p.Line("    external:")
	p.Line("      endpoints:")
	for _, e := range r.Endpoints {
		p.Line("      - %s", e)
	}
	files := pki.EtcdClientFiles()
	for i, field := range []string{"caFile", "certFile", "keyFile"} {
		p.Line("      %s: %s", field, path.Join(config.DefaultCertsDir, files[i]))
	}
	p.Line("or, without a file:")
	p.Line("  hactl init --etcd-endpoints %s …", strings.Join(r.Endpoints, ","))
	return p.Err
}

// ImportResult is what was installed.
type ImportResult struct {
	From  string                     `json:"from"`
	Files []certarchive.ImportedFile `json:"files"`
	// DryRun says that nothing was written: "installed" is what would be.
	DryRun bool `json:"dryRun"`
}

// Text writes the result for people.
func (r *ImportResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	for _, f := range r.Files {
		p.Line("  %-10s %s", f.State, f.Path)
	}
	if r.DryRun {
		p.Line("")
		p.Line("Nothing was written: this is what would be done.")
	}
	return p.Err
}
