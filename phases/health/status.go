package health

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Status is how a cluster is, and what of it needs attention.
type Status struct {
	*Report
	// Healthy says that nothing needs attention.
	Healthy bool `json:"healthy"`
	// Findings are what needs attention, the most urgent first.
	Findings []faults.Finding `json:"needsAttention"`
	// Damage are the causes that were found. Each is among the first Findings, too.
	Damage []nodeinfo.Damage `json:"damage,omitempty"`
	// Advice is what a person should know, though nothing is wrong.
	Advice faults.Fixes `json:"advice,omitempty"`
	// Encryption is "enabled" if hactl configures encryption at rest, "custom" if the user does.
	Encryption string `json:"encryption,omitempty"`
	// Origin is "hactl" if hactl has created the cluster, and "other" if another tool has.
	Origin defaults.Origin `json:"origin,omitempty"`
	// NetworkPolicies is the choice for hactl's flannel: on, off, unset, or trial while the controller is being installed.
	NetworkPolicies string `json:"networkPolicies,omitempty"`
	// PolicyEnforcer is NAMESPACE/NAME of a DaemonSet that enforces NetworkPolicies and is not hactl's.
	PolicyEnforcer string `json:"policyEnforcer,omitempty"`
	// ServiceRangesChanged says that flannel's rule for routes has other ranges than the ServiceCIDR objects.
	ServiceRangesChanged bool `json:"serviceRangesChanged,omitempty"`
	// Rotation is the change of keys that is under way.
	Rotation *nodeinfo.Rotation `json:"rotation,omitempty"`
	// Awaited are the drained nodes whose workloads no run has seen back yet.
	Awaited []string `json:"awaited,omitempty"`
	// Needed are the hosts without which the API does not work, or may not.
	Needed []NeededHost `json:"neededHosts,omitempty"`
	// Losses are the hosts whose loss would cost something. It is nil if the pods have not been read.
	Losses []nodeinfo.HostLoss `json:"hostLosses,omitzero"`
	// Starting names the pods of the control plane and of hactl that are not ready yet, and may only be starting. Within
	// a few minutes, each is ready or among the findings.
	Starting []string `json:"starting,omitempty"`
	// UnreadyWorkloads have no ready pod. They need no attention.
	UnreadyWorkloads []nodeinfo.UnreadyWorkload `json:"unreadyWorkloads,omitempty"`
	// Down are the hosts that do not answer.
	Down []nodeinfo.DownHost `json:"downHosts,omitempty"`
	// OutdatedPods are those of the DaemonSets that hactl has installed.
	OutdatedPods []nodeinfo.OutdatedPods `json:"outdatedPods,omitempty"`
	// NodeDNS is nil unless the cluster has fast failover, or its DNS pods.
	NodeDNS *nodeinfo.NodeDNS `json:"nodeDNS,omitempty"`
	// Brief leaves the details out of the text, if all is in order.
	Brief bool `json:"-"`

	// weighed is the picture that Weigh has got, nil before that.
	weighed *survival.Picture
}

// MarshalJSON derives the fields "advice" and "actions" from Advice.
func (r Status) MarshalJSON() ([]byte, error) {
	type fields Status
	return faults.EncodeFixes(fields(r), "advice", r.Advice)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (r *Status) UnmarshalJSON(data []byte) error {
	type fields Status
	return faults.DecodeFixes(data, (*fields)(r), &r.Advice)
}

// NewStatus judges a report.
func NewStatus(r *Report) *Status {
	s := &Status{Report: r, Findings: Judge(r)}
	s.Healthy = len(s.Findings) == 0
	s.Weigh(r.Picture())
	if r.Incomplete {
		s.Advise(r.waitLonger("some checks ran out of time. If the cluster is only slow"))
	} else if r.hasSlowMember() {
		s.Advise(r.waitLonger("a member of etcd whose node is ready may only be slow. To find out"))
	}
	if advice := r.Etcd.Advice(); advice != "" {
		s.Advice = s.Advice.And(advice)
	}
	s.Advice = s.Advice.And(r.outdatedLists...)
	s.Advice = s.Advice.And(r.Etcd.SlowDisks()...)
	s.Advice = s.Advice.And(r.Services.Advice()...)
	s.Advice = s.Advice.And(r.snapshotAdvice()...)
	s.Advice = s.Advice.And(r.kubeVIPAdvice()...)
	s.Advice = s.Advice.And(r.refusingRecords()...)
	s.Advice = s.Advice.And(r.supportAdvice()...)
	s.adviseOfCordons()
	if r.Rollout != nil {
		s.Advice = s.Advice.And(r.Rollout.advice())
	}
	return s
}

// supportAdvice goes by the oldest kubelet of a control plane, and by the dates that hactl was built with.
func (r *Report) supportAdvice() []string {
	var oldest string
	for _, n := range r.Nodes.Items {
		if n.ControlPlane() && (oldest == "" || release.Older(n.Version, oldest)) {
			oldest = n.Version
		}
	}
	if end := release.SupportEnded(oldest, r.At); end != "" {
		return []string{"Kubernetes v" + release.Nearest(oldest).Minor() + " has had no security fixes since " + end + "; see: hactl help upgrade.md"}
	}
	return nil
}

// Advise adds lines to Advice.
func (r *Status) Advise(list ...faults.Action) { r.Advice = r.Advice.With(list...) }

// Code is the exit code that goes with the status.
func (r *Status) Code() faults.Code {
	if r.Healthy {
		return 0
	}
	return faults.CodeFailed
}

// Text writes the verdict, and then the details.
func (r *Status) Text(w io.Writer) error {
	p := report.To(w)
	r.PrintDown(p)
	if len(r.Findings) > 0 || !r.Incomplete {
		p.Line("%s%s", Verdict(len(r.Findings)), r.Aside())
	}
	p.Line("")
	if r.Brief && r.IsInOrder() {
		r.PrintBrief(p, nil)
	} else {
		r.PrintDetails(p)
	}
	return p.Err
}

// Verdict returns the sentence with which a status begins.
func Verdict(problems int) string {
	switch problems {
	case 0:
		return "Nothing needs attention."
	case 1:
		return "One problem needs attention; see below."
	}
	return fmt.Sprintf("%d problems need attention; see below.", problems)
}

// PrintDetails writes tables that fit into 100 columns as long as names are of usual length, then what needs attention.
func (r *Status) PrintDetails(p *report.Printer) {
	r.printViewpoint(p)
	datastore := func(p *report.Printer) { r.Etcd.print(p, r.Needed) }
	if r.Datastore != nil {
		datastore = r.Datastore.print
	}
	for _, part := range []func(*report.Printer){r.nodes, datastore, r.servers, r.certificates, r.joining} {
		p.Line("")
		part(p)
	}
	r.losses(p)
	r.attention(p)
}

func (r *Status) printViewpoint(p *report.Printer) {
	p.Line("%s, seen from %s at %s", cmp.Or(bare(r.Endpoint), "the cluster"), r.Node, r.At.Format("2006-01-02 15:04:05 MST"))
}

// bare is a URL without what all of them have.
func bare(url string) string { return strings.TrimPrefix(url, "https://") }

// missing says why a table is not there.
func missing(p *report.Printer, what, why string) bool {
	if why != "" {
		p.Line("%s  %s", what, why)
	}
	return why != ""
}

func (r *Status) nodes(p *report.Printer) {
	if missing(p, "NODES", r.Nodes.Error) {
		return
	}
	shown, rest := r.Nodes.shown()
	p.Table("NODE\tROLES\tREADY\tVERSION\tADDRESS", func(row func(...string)) {
		for _, n := range shown {
			ready := "yes"
			if !n.Ready {
				ready = "no"
			}
			row(n.Name, cmp.Or(strings.Join(n.Roles, ","), "-"), ready, cmp.Or(n.Version, "-"), cmp.Or(n.Address, "-"))
		}
	})
	if rest != "" {
		p.Line("%s", rest)
	}
}

const (
	// mostRows is how many nodes the table has, and mostFindings how many findings the text has.
	mostRows     = 20
	mostFindings = 12
)

// shown returns the nodes for the table, and what to say about the others. Of a large cluster,
// it has the control planes and the nodes that are not ready.
func (n *Nodes) shown() (rows []Node, rest string) {
	if len(n.Items) <= mostRows {
		return n.Items, ""
	}
	for _, node := range n.Items {
		if node.ControlPlane() || !node.Ready {
			rows = append(rows, node)
		}
	}
	rest = fmt.Sprintf("and %d more, which are ready", len(n.Items)-len(rows))
	if more := len(rows) - mostRows; more > 0 {
		rows, rest = rows[:mostRows], fmt.Sprintf("and %d more that are not ready, and %d that are", more, len(n.Items)-len(rows))
	}
	return rows, rest
}

// Print writes the table of members and the quorum.
func (e *Etcd) Print(p *report.Printer) { e.print(p, nil) }

func (e *Etcd) print(p *report.Printer, needed []NeededHost) {
	if missing(p, "ETCD", e.Error) && len(e.Members) == 0 {
		return
	}
	p.Table("ETCD\tROLE\tVERSION\tLAG\tSIZE\tIN USE\tOF QUOTA\tFSYNC\tADDRESS\tSTATE", func(row func(...string)) {
		for _, m := range e.Members {
			if m.Error != "" {
				row(cmp.Or(m.Name, "-"), cmp.Or(m.Role, "-"), "-", "-", "-", "-", "-", "-", m.Address, memberState(m))
				continue
			}
			sync := "-"
			if m.SyncSeconds > 0 {
				sync = milliseconds(m.SyncSeconds)
			}
			row(cmp.Or(m.Name, "-"), m.Role, m.Version, fmt.Sprint(m.Lag), report.Size(m.Size), percent(m.InUse, m.Size), percent(m.Size, m.Quota),
				sync, m.Address, memberState(m))
		}
	})
	e.printQuorum(p, needed)
}

func (e *Etcd) printQuorum(p *report.Printer, needed []NeededHost) {
	p.Line("%s", quorum(e, needed))
	if e.Tolerance == 0 || e.MayFail <= 0 && len(e.Picture().BrokenLinks()) == 0 {
		return // the line says it all
	}
	for _, h := range needed {
		p.Line("%s", h)
	}
}

// percent says how much of the whole a part is; the whole may be unknown.
func percent(part, whole int64) string {
	if whole <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d %%", part*100/whole)
}

// memberState is one or two words; the whole error is in JSON.
func memberState(m Member) string {
	switch {
	case m.Error != "" && m.Name == "":
		return "never started"
	case m.Error != "":
		return "no answer"
	case len(m.Alarms) > 0:
		return strings.Join(m.Alarms, ",")
	}
	return "ok"
}

func quorum(e *Etcd, needed []NeededHost) string {
	s := fmt.Sprintf("%d of %s, quorum %d: ", e.Answering, etcd.Voting(e.Voters)+" answer", e.Quorum)
	switch {
	case e.MayFail < 0:
		return s + "no quorum"
	case e.Picture().Has(survival.Quorum) == survival.Unknown:
		return s + "it is not known whether etcd has one"
	case e.MayFail > 0 && len(needed) > 0:
		return s + "etcd has a member to spare, but"
	case e.MayFail < e.Tolerance && e.Answering == e.Voters:
		return s + "not all of them reach each other"
	case e.MayFail == e.Tolerance:
		return s + fmt.Sprintf("%d may fail", e.Tolerance)
	}
	return s + fmt.Sprintf("%d may fail now, %d once all answer", e.MayFail, e.Tolerance)
}

func (r *Status) servers(p *report.Printer) {
	p.Table("API SERVER\tADDRESS\tSTATE\tCLOCK", func(row func(...string)) {
		for _, s := range r.APIServers.Items {
			clock := "-"
			if s.SkewSeconds != nil {
				clock = fmt.Sprintf("%+ds", *s.SkewSeconds)
			}
			row(s.Title(), bare(s.URL), string(s.State), clock)
		}
	})
	if r.APIServers.Error != "" {
		p.Line("%s", r.APIServers.Error)
	}
	r.printKubeVIP(p)
}

// certificates puts those that end on the same day into one line.
func (r *Status) certificates(p *report.Printer) {
	if missing(p, "CERTIFICATES", r.Certificates.Error) && len(r.Certificates.Items) == 0 {
		return
	}
	p.Table("EXPIRES\tLEFT\tCERTIFICATES OF THIS NODE", func(row func(...string)) {
		items := r.Certificates.Items
		for len(items) > 0 {
			n := 1
			for n < len(items) && day(items[n]) == day(items[0]) {
				n++
			}
			left := "-"
			if items[0].Expires != nil {
				left = remaining(items[0].Expires.Sub(r.At))
			}
			for i, line := range certificateNames(items[:n]) {
				if i == 0 {
					row(day(items[0]), left, line)
				} else {
					row("", "", line)
				}
			}
			items = items[n:]
		}
	})
	if r.Renewal != nil {
		r.Renewal.Print(p)
	}
}

func day(c nodecerts.Certificate) string {
	if c.Expires == nil {
		return "unreadable"
	}
	return c.Expires.Format(time.DateOnly)
}

func remaining(left time.Duration) string {
	if left <= 0 {
		return "expired"
	}
	return span(left)
}

// certificateNames are those of the list, in lines that fit behind the two
// columns before them.
func certificateNames(list []nodecerts.Certificate) []string {
	const width = 60
	var lines []string
	for _, c := range list {
		if n := len(lines); n > 0 && len(lines[n-1])+1+len(c.Name) <= width {
			lines[n-1] += " " + c.Name
		} else {
			lines = append(lines, c.Name)
		}
	}
	return lines
}

// joining is what nodes can join with now, and the latest snapshot.
func (r *Status) joining(p *report.Printer) {
	if missing(p, "TOKENS", r.Tokens.Error) {
		return
	}
	r.printTokens(p)
	r.printUploaded(p)
	if r.Snapshots != nil {
		r.Snapshots.Print(p, r.At)
	}
}

func (r *Status) printTokens(p *report.Printer) {
	var list []string
	for _, t := range r.Tokens.Items {
		ends := "no expiry"
		if t.Expires != nil {
			ends = remaining(t.Expires.Sub(r.At))
		}
		list = append(list, t.ID+" ("+ends+")")
	}
	p.Line("tokens                 %s", cmp.Or(strings.Join(list, ", "), "none"))
}

func (r *Status) printUploaded(p *report.Printer) {
	uploaded := "none"
	if r.Uploaded.There {
		uploaded = "yes"
		if r.Uploaded.Expires != nil {
			uploaded += " (" + remaining(r.Uploaded.Expires.Sub(r.At)) + ")"
		}
	}
	p.Line("uploaded certificates  %s", uploaded)
}

func (r *Status) attention(p *report.Printer) {
	if len(r.Advice)+len(r.Findings) > 0 {
		p.Line("")
	}
	for _, a := range r.Advice {
		p.Line("advice: %s", a)
	}
	if len(r.Findings) == 0 {
		return
	}
	p.Line("needs attention:")
	for i, f := range r.Findings {
		if i == mostFindings {
			p.Line("  and %d more; to see all: --output json", len(r.Findings)-i)
			return
		}
		p.Line("  %s", strings.Join(strings.Fields(f.What), " "))
		if f.Why != "" {
			p.Line("    why  %s", f.Why)
		}
		for _, a := range f.Fix {
			p.Line("    %s  %s", a.Label(), a)
		}
	}
}
