package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/health"
)

// StatusResult is the result of Status.
type StatusResult struct {
	Hosts []*HostStatus `json:"hosts"`
	// Cluster is the result of hactl status on a control plane. Error says why none reaches the API.
	Cluster *health.Status `json:"cluster,omitempty"`
	Error   string         `json:"error,omitempty"`
	// Split has the sides if the members of etcd are not one cluster, and SplitFix the advice. Cluster is then one side's view.
	Split    *split.Split `json:"split,omitempty"`
	SplitFix []string     `json:"splitFix,omitempty"`
	// Recovery is the one that is not finished, with the commands that end it.
	Recovery *faults.Finding `json:"recovery,omitempty"`
	// Damage are the causes that the hosts and the cluster's objects show.
	Damage  []nodeinfo.Damage `json:"damage,omitempty"`
	Healthy bool              `json:"healthy"`
	// Changes are the edits with which no check has passed and, unless it is healthy, all else that may explain why.
	Changes []string `json:"changes,omitempty"`
	// Brief leaves the details out of the text, if all is in order.
	Brief bool `json:"-"`

	// unreachable is set if no host answers.
	unreachable *faults.Fault
}

// HostStatus is how one host of the file is.
type HostStatus struct {
	Name    string    `json:"name"`
	Role    spec.Role `json:"role"`
	Address string    `json:"address"`
	// Problem is "" for a host that is in service.
	Problem        string `json:"problem,omitempty"`
	RebootRequired bool   `json:"rebootRequired,omitempty"`
	// Fix is the advice for the problem.
	Fix []string `json:"fix,omitempty"`

	// symptom is the kind of the problem, "" if that only repeats damage.
	symptom faults.Symptom
}

// The symptoms of a host.
const (
	hostSilent   faults.Symptom = "host-silent"
	hostBusy     faults.Symptom = "host-busy"
	hostStopped  faults.Symptom = "host-stopped"
	hostNotSetUp faults.Symptom = "host-not-set-up"
	hostUnlisted faults.Symptom = "host-unlisted"
	hostFailing  faults.Symptom = "host-failing"
)

// Status asks all hosts and one control plane. It takes no lock, so it works during an apply.
func Status(ctx context.Context, in Input) (*StatusResult, error) {
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if fault := in.unreachable(f, faults.CodeFailed); fault != nil {
		r := &StatusResult{Hosts: in.hostsOf(f), Error: fault.Error(), unreachable: fault}
		for _, h := range r.Hosts {
			h.Problem, h.Fix = textfile.Foreign(f.Silent[h.Name].Error()), fault.Fixes.Texts()
		}
		return r, nil
	}
	seen := observe.Examine(ctx, f, in.Spec)
	r := in.judge(ctx, f, seen, secondLookLimit)
	switch {
	case r.Recovery != nil || r.Split != nil:
	case r.Healthy:
		r.Changes = changedFiles(seen)
	default:
		r.Changes = possibleCauses(ctx, f, seen, r.Damage, nil)
	}
	return r, context.Cause(ctx)
}

// hostsOf returns the hosts of the file that stay, and that were contacted.
func (in Input) hostsOf(f *fleet.Fleet) (hosts []*HostStatus) {
	for _, h := range in.Spec.Hosts {
		if !h.Absent && (f.Host(h.Name) != nil || f.Silent[h.Name] != nil) {
			hosts = append(hosts, &HostStatus{Name: h.Name, Role: h.Role, Address: h.Address.String()})
		}
	}
	return hosts
}

// judge turns an examination into a status, and changes its report. Patience is how long load balancers may take to follow.
func (in Input) judge(ctx context.Context, f *fleet.Fleet, seen *observe.Examination, patience time.Duration) *StatusResult {
	r := &StatusResult{Hosts: in.hostsOf(f)}
	if r.Cluster = seen.Report; seen.Unavailable != nil {
		r.Error = seen.Unavailable.Error()
	}
	r.Damage = seen.Damage()
	for _, h := range r.Hosts {
		symptom, problem := r.inspect(f, seen, h)
		h.symptom = symptom
		h.Problem = textfile.Foreign(problem)
	}
	if seen.Obstacle != nil && seen.Obstacle.Code == plan.RecoverySymptom {
		r.addRecovery(seen)
		return r
	}
	if seen.Split != nil {
		r.addSplit(seen)
		return r
	}
	if r.Cluster != nil && r.Cluster.Report != nil {
		r.Cluster.Explain(r.Damage, diagnosis.RepairCommand)
		r.Cluster.Advise(unfinished(seen, seen.Examiner)...)
		r.Cluster.Advice = r.Cluster.Advice.And(ignoredRegistries(seen.Hosts)...)
		reportDefaults(r.Cluster, in.Spec, seen)
		r.reportAgainstFile(ctx, f, seen)
		r.Cluster.Advice = r.Cluster.Advice.And(runtimeFlaws(seen.Hosts)...)
		r.markDown(f, in.Spec, seen.Silence)
	}
	if seen.Status != nil {
		reportBackups(r.Cluster, view.Keepers{Spec: in.Spec, Facts: seen.Hosts})
	}
	if r.Cluster != nil && r.Cluster.Report != nil {
		r.Cluster.Weigh(r.withAbsentBalancers(seen.Picture(ctx, f), f, in.Spec))
	}
	if r.Cluster != nil {
		balancing := plan.Balancing{Spec: in.Spec, Facts: seen.Hosts, Status: r.Cluster}
		balancing = awaitBalancers(ctx, f, balancing, patience, hasNoProblems)
		problems := append(balancing.Problems(), balancing.NoHolder()...)
		r.Cluster.Findings, r.Cluster.Healthy = append(r.Cluster.Findings, problems...), r.Cluster.Healthy && len(problems) == 0
	}
	r.Healthy = seen.Unavailable == nil && r.Cluster.Healthy &&
		!slices.ContainsFunc(r.Hosts, func(h *HostStatus) bool { return h.Problem != "" })
	return r
}

// markDown goes by SSH: a host that answers there is not down, whatever a control plane has seen.
func (r *StatusResult) markDown(f *fleet.Fleet, s *spec.Spec, silence advice.Silence) {
	r.Cluster.Down = slices.DeleteFunc(r.Cluster.Down, func(d nodeinfo.DownHost) bool { return f.Answers(d.Host) })
	for _, h := range s.Hosts {
		if fleet.IsSilence(f.Silent[h.Name]) && (!h.Absent || view.Knows(r.Cluster, h.Name)) {
			r.Cluster.MarkDown(h.Name, nodeinfo.Exposure{})
		}
	}
	for i, d := range r.Cluster.Down {
		if silence.StaysOff(d.Host) {
			r.Cluster.Down[i].StayOff = silence.Fixes([]string{d.Host}, "")[0]
		}
	}
}

// withAbsentBalancers names a silent load balancer that the file has given up, if its own address is still one of
// the endpoint's.
func (r *StatusResult) withAbsentBalancers(p survival.Picture, f *fleet.Fleet, s *spec.Spec) survival.Picture {
	if view.DeadEndpoint(r.Cluster) == nil { // another machine may have the address by now
		return p
	}
	for _, h := range s.Hosts {
		if h.Role != spec.LoadBalancer || !h.Absent || !fleet.IsSilence(f.Silent[h.Name]) {
			continue
		}
		for i, a := range p.Addresses {
			if view.ServerOf("https://"+a.Address).Host == h.Address.String() {
				p.Addresses[i].Holders = []survival.Holder{{Host: h.Name, State: survival.Down}}
				r.Cluster.MarkDown(h.Name, nodeinfo.Exposure{})
			}
		}
	}
	return p
}

// addSplit puts a split in the place of the findings of the one side that was asked.
func (r *StatusResult) addSplit(seen *observe.Examination) {
	r.Split = seen.Split
	r.SplitFix = seen.Obstacle.Fix.Texts()
	for _, h := range r.Hosts {
		for _, side := range r.Split.Sides {
			if slices.Contains(side.Hosts, h.Name) {
				h.Problem = "in the etcd cluster " + textfile.Foreign(side.ClusterID)
				h.Fix = nil
			}
		}
	}
	if r.Cluster == nil || r.Cluster.Report == nil {
		return
	}
	r.Cluster.Damage = nil
	r.Cluster.Findings = []faults.Finding{*seen.Obstacle}
	r.Cluster.Explain(r.Damage, diagnosis.RepairCommand)
}

func (r *StatusResult) inspect(f *fleet.Fleet, seen *observe.Examination, h *HostStatus) (_ faults.Symptom, problem string) {
	if err := f.Silent[h.Name]; err != nil {
		if h.Fix = failure.AsFault(err).Fixes.Texts(); len(h.Fix) == 0 {
			h.Fix = seen.Silence.Fixes([]string{h.Name}, "")
		}
		if !f.Answers(h.Name) {
			h.Fix = append(h.Fix, seen.Silence.GiveUp(h.Name))
		}
		return hostSilent, err.Error()
	}
	if err := seen.Failures[h.Name]; err != nil {
		return hostSilent, failure.AsFault(err).What
	}
	facts := seen.Hosts[h.Name]
	own := slices.DeleteFunc(slices.Clone(r.Damage), func(d nodeinfo.Damage) bool { return d.Node != h.Name })
	h.RebootRequired = facts.RebootRequired
	switch {
	case facts.Busy != "":
		return hostBusy, "busy with " + facts.Busy
	case facts.ResumePending:
		h.Fix = []string{"hactl cluster reboot --if-needed"}
		return hostStopped, "not resumed after a reboot or a stop"
	case len(own) > 0 && !facts.Unfinished:
		return "", describeDamage(own)
	case h.Role == spec.LoadBalancer && !facts.LoadBalancer.Running:
		h.Fix = []string{"to set it up: hactl cluster apply"}
		return hostNotSetUp, "its load balancer does not run"
	case h.Role != spec.LoadBalancer && (facts.Unfinished || string(facts.Role) != string(h.Role)):
		h.Fix = []string{"to let it join, or to see why it cannot: hactl cluster apply"}
		return hostNotSetUp, "has not joined with this role"
	case h.Role.IsNode() && r.Error == "" && !view.Knows(r.Cluster, h.Name):
		h.Fix = []string{"see what differs: hactl cluster plan"}
		return hostUnlisted, "not a node of this cluster"
	case len(facts.FailingServices) > 0:
		service := facts.FailingServices[0]
		h.Fix = []string{"see why: " + advice.On(h.Name, shell.Quote("journalctl", "-n", "30", "-u", service.Unit))}
		return hostFailing, service.Unit + " runs, but keeps failing at its job: " + service.Error
	}
	return "", ""
}

// describeDamage names the first damage of a host. The findings have all of it.
func describeDamage(own []nodeinfo.Damage) string {
	first := own[0]
	first.Node = ""
	if len(own) > 1 {
		return fmt.Sprintf("%s, and %d more", first.What(), len(own)-1)
	}
	return first.What()
}

// Code is 1 if something needs attention.
func (r *StatusResult) Code() faults.Code {
	if r.Healthy {
		return 0
	}
	return faults.CodeFailed
}

// mostHosts is how many hosts the table of a status has.
const mostHosts = 20

const asksForReboot = "asks for a reboot"

// Text writes the verdict, the cluster's status, and then the hosts.
func (r *StatusResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.unreachable != nil {
		printFinding(p, "error", findingOf(r.unreachable))
		return p.Err
	}
	if r.Recovery != nil {
		printFinding(p, "problem", *r.Recovery)
		p.Line("")
		r.printHosts(p)
		return p.Err
	}
	hasReport := r.Cluster != nil && r.Cluster.Report != nil
	aside := ""
	if hasReport {
		r.Cluster.PrintDown(p)
		aside = r.Cluster.Aside()
	}
	if isIncomplete := hasReport && r.Cluster.Incomplete; !r.Healthy || !isIncomplete {
		p.Line("%s%s", health.Verdict(r.problems()), aside)
	}
	p.Line("")
	if isInOrder := r.Healthy && hasReport && r.Cluster.IsInOrder(); r.Brief && isInOrder {
		r.Cluster.PrintBrief(p, r.briefHosts())
	} else {
		r.printDetails(p)
	}
	for _, change := range r.Changes {
		p.Line("note: %s", change)
	}
	return p.Err
}

// briefHosts returns the rows of the hosts, of which none has a problem.
func (r *StatusResult) briefHosts() (rows []health.Host) {
	for _, h := range r.Hosts {
		row := health.Host{Name: h.Name, Role: string(h.Role), Address: h.Address}
		if h.RebootRequired {
			row.Remarks = []string{asksForReboot}
		}
		rows = append(rows, row)
	}
	return rows
}

func (r *StatusResult) printDetails(p *report.Printer) {
	if r.Cluster != nil && r.Cluster.Report != nil {
		r.Cluster.PrintDetails(p)
	} else {
		p.Line("no status of the cluster: %s", r.Error)
		printDamage(p, r.Damage)
		if r.Split != nil {
			printFinding(p, "problem", faults.Finding{What: r.Split.What(), Why: r.Split.Error(), Fix: faults.Words(r.SplitFix...)})
		}
	}
	p.Line("")
	r.printHosts(p)
}

// problems counts the findings, and the troubled hosts that none of them names.
func (r *StatusResult) problems() int {
	if r.Healthy {
		return 0
	}
	var findings []faults.Finding
	if r.Cluster != nil {
		findings = r.Cluster.Findings
	}
	count := len(findings)
	for _, h := range r.Hosts {
		if h.Problem != "" && !slices.ContainsFunc(findings, func(f faults.Finding) bool { return f.Node == h.Name }) {
			count++
		}
	}
	return max(count, 1)
}

// printHosts leaves out the hosts of a large cluster that are in order.
func (r *StatusResult) printHosts(p *report.Printer) {
	shown := r.Hosts
	if len(shown) > mostHosts {
		shown = slices.DeleteFunc(slices.Clone(shown), func(h *HostStatus) bool { return h.Problem == "" && !h.RebootRequired })
	}
	inOrder := len(r.Hosts) - len(shown)
	hidden := max(len(shown)-mostHosts, 0)
	shown = shown[:len(shown)-hidden]
	if len(shown) == 0 {
		p.Line("All %d hosts are ok.", inOrder)
		return
	}
	p.Table("HOST\tROLE\tADDRESS\tSTATE", func(row func(...string)) {
		for _, h := range shown {
			state := "ok"
			if h.Problem != "" {
				state = h.Problem
			} else if h.RebootRequired {
				state = "ok, " + asksForReboot
			}
			row(h.Name, string(h.Role), h.Address, state)
		}
	})
	if hidden > 0 {
		p.Line("and %d more that are not ok; to see all: --output json", hidden)
	}
	if inOrder > 0 {
		p.Line("and %d more, which are ok", inOrder)
	}
	var fixes []string
	hosts := map[string][]string{}
	for _, h := range shown {
		for _, fix := range h.Fix {
			if len(shown) > report.Most/2 { // so that equal fixes share a line
				fix = replaceWord(fix, h.Name, anyHost)
			}
			if hosts[fix] == nil {
				fixes = append(fixes, fix)
			}
			hosts[fix] = append(hosts[fix], h.Name)
		}
	}
	for _, fix := range fixes {
		if len(hosts[fix]) == 1 {
			p.Line("fix for %s: %s", hosts[fix][0], replaceWord(fix, anyHost, hosts[fix][0]))
		} else {
			p.Line("fix for %s: %s", strings.Join(hosts[fix], ", "), fix)
		}
	}
}

func replaceWord(line, old, word string) string {
	words := strings.Split(line, " ")
	for i := range words {
		if words[i] == old {
			words[i] = word
		}
	}
	return strings.Join(words, " ")
}
