package cluster

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/health"
)

// mostDifferences is how many of one host are shown and settled in one run.
const mostDifferences = 200

// DiffOptions select manual changes, and say what becomes of them.
type DiffOptions struct {
	// Names select files and objects, and Hosts nodes; none means all.
	Names, Hosts []string
	// Adopt keeps the changes, and Drop reverts them. All includes those that were adopted before.
	Adopt, Drop, All bool
}

// Difference is one manual change, with the hosts that report it.
type Difference struct {
	drift.Item
	Hosts []string `json:"hosts"`
}

// DiffResult is what differs from the recorded configuration, after any changes of the run.
type DiffResult struct {
	Differences []Difference `json:"differences"`
	// FromFile are the copied files and the objects of manifests that differ from the file. No run settles them.
	FromFile []Deviation `json:"fromFile,omitempty"`
	// Problems say what was not compared, or not settled.
	Problems []faults.Finding `json:"problems,omitempty"`
	// Adopted and Dropped are the changes that the run has settled.
	Adopted []Difference `json:"adopted,omitempty"`
	Dropped []Difference `json:"dropped,omitempty"`
	// Ending and Notes are those of a run that has settled something.
	Ending
	Notes []string `json:"notes,omitempty"`
}

// Diff runs hactl diff on the nodes, and compares the file's files and manifests. To adopt or drop the nodes' changes, it
// shows a plan and asks.
func Diff(ctx context.Context, in Input, o DiffOptions) (*DiffResult, error) {
	nodes, err := selectNodes(in.Spec, o.Hosts)
	if err != nil {
		return nil, err
	}
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var r *DiffResult
	if o.Adopt || o.Drop {
		settle := func(ctx context.Context) (*DiffResult, error) { return in.settle(ctx, f, nodes, o) }
		r, err = holding(ctx, in.newLock(f, operation{}), settle)
	} else {
		r = compare(ctx, f, nodes, o)
	}
	if err != nil {
		return r, err
	}
	r.compareFiles(ctx, f, in.Spec, o)
	r.compareManifests(ctx, f, in.Spec, o)
	return r, context.Cause(ctx)
}

// settle adopts or drops the differences.
func (in Input) settle(ctx context.Context, f *fleet.Fleet, nodes []spec.Host, o DiffOptions) (*DiffResult, error) {
	found := compare(ctx, f, nodes, o)
	if len(found.Differences) == 0 {
		return found, context.Cause(ctx)
	}
	settled, err := in.carryOut(ctx, f, operation{asks: observe.SettleQuestions(), plan: func(s *view.State) (*step.Plan, error) {
		return plan.Settle(in.Spec, s, in.Options, plan.Settlement{Drop: o.Drop, All: o.All, Names: found.namesByHost()})
	}, preface: found.printDifferences})
	if err != nil {
		return nil, err
	}
	o.All = false
	r := compare(ctx, f, nodes, o)
	r.Problems = append(r.Problems, settled.Skipped...)
	r.Ending = settled.Ending
	r.Notes = settled.Notes
	for _, d := range settled.Damage {
		r.Findings = append(r.Findings, health.Finding(d, diagnosis.RepairCommand))
	}
	gone := slices.DeleteFunc(found.Differences, func(d Difference) bool {
		return !settled.Done || slices.ContainsFunc(r.Differences, func(left Difference) bool { return left.Name == d.Name })
	})
	if o.Drop {
		r.Dropped = gone
	} else {
		r.Adopted = gone
	}
	return r, context.Cause(ctx)
}

// selectNodes returns the named nodes or else all, the control planes first.
func selectNodes(s *Spec, names []string) ([]spec.Host, error) {
	nodes := append(s.Present(spec.ControlPlane), s.Present(spec.Worker)...)
	for _, name := range names {
		if !slices.ContainsFunc(nodes, func(h spec.Host) bool { return h.Name == name }) {
			return nil, faults.CodeUsage.Fault("the file has no node "+textfile.Foreign(name), nil, "name a control plane or a worker in --host")
		}
	}
	return slices.DeleteFunc(nodes, func(h spec.Host) bool { return len(names) > 0 && !slices.Contains(names, h.Name) }), nil
}

// nodeDiff is the result of hactl diff.
type nodeDiff struct {
	Differences []drift.Item
	Problems    []faults.Finding
}

func compare(ctx context.Context, f *fleet.Fleet, nodes []spec.Host, o DiffOptions) *DiffResult {
	args := []string{"diff"}
	if o.All {
		args = append(args, "--all")
	}
	args = slices.Concat(args, []string{"--"}, o.Names)
	type answer struct {
		host spec.Host
		diff *nodeDiff
		err  error
	}
	var answers []*answer
	for _, h := range nodes {
		answers = append(answers, &answer{host: h, err: f.Silent[h.Name]})
	}
	fleet.Each(answers, func(a *answer) {
		if a.err == nil {
			a.diff, a.err = fleet.Ask[nodeDiff](ctx, f.Host(a.host.Name), args...)
		}
	})
	r := &DiffResult{Differences: []Difference{}}
	for _, a := range answers {
		if a.err != nil {
			fault := failure.AsFault(a.err)
			a.diff = &nodeDiff{Problems: []faults.Finding{{What: fault.Error(), Fix: fault.Fixes}}}
		} else {
			origin := f.Host(a.host.Name).Origin()
			for i, p := range a.diff.Problems {
				a.diff.Problems[i].Fix = origin.Quoted(p.Fix)
			}
		}
		r.add(a.host.Name, a.diff)
	}
	slices.SortStableFunc(r.Differences, func(a, b Difference) int { return cmp.Compare(a.Name, b.Name) })
	return r
}

// add merges a host's answer with the equal ones of earlier hosts.
func (r *DiffResult) add(host string, answer *nodeDiff) {
	for _, it := range answer.Differences[:min(len(answer.Differences), mostDifferences)] {
		i := slices.IndexFunc(r.Differences, func(d Difference) bool { return d.Name == it.Name && d.Diff == it.Diff })
		if i < 0 {
			i, r.Differences = len(r.Differences), append(r.Differences, Difference{Item: it})
		}
		r.Differences[i].Hosts = append(r.Differences[i].Hosts, host)
	}
	for _, p := range answer.Problems[:min(len(answer.Problems), report.Most)] {
		r.Problems = append(r.Problems, faults.Finding{
			What: host + ": not compared: " + textfile.Foreign(p.What), Why: textfile.Foreign(p.Why), Fix: p.Fix,
		})
	}
}

// namesByHost leaves an object of the cluster, whose name has its kind, to the first host that has seen it.
func (r *DiffResult) namesByHost() map[string][]string {
	names := map[string][]string{}
	for _, d := range r.Differences {
		hosts := d.Hosts
		if isObject := !strings.HasPrefix(d.Name, "/") && strings.Contains(d.Name, " "); isObject {
			hosts = hosts[:1]
		}
		for _, host := range hosts {
			names[host] = append(names[host], d.Name)
		}
	}
	return names
}

// Code is 1 if something differs, was not compared, or needs attention.
func (r *DiffResult) Code() faults.Code {
	if len(r.Differences)+len(r.FromFile)+len(r.Problems)+len(r.Findings) > 0 {
		return faults.CodeFailed
	}
	return 0
}

func (r *DiffResult) printDifferences(p *report.Printer) {
	for _, d := range r.Differences {
		p.Line("%s:", strings.Join(d.Hosts, ", "))
		for line := range strings.Lines(d.Diff) {
			p.Verbatim("  %s", strings.TrimSuffix(line, "\n"))
		}
		p.Line("")
	}
}

// Text writes each difference once, below the hosts that have it.
func (r *DiffResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, d := range r.Adopted {
		p.Line("adopted on %s: %s", report.Names(d.Hosts, report.Most), textfile.Foreign(d.Name))
	}
	for _, d := range r.Dropped {
		p.Line("reverted on %s: %s", report.Names(d.Hosts, report.Most), textfile.Foreign(d.Name))
	}
	r.printDifferences(p)
	for _, f := range r.Problems {
		printFinding(p, "problem", f)
	}
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
	r.printAdvice(p)
	r.printFindings(p)
	switch {
	case len(r.Differences) > 0:
		p.Line("To keep what exists: hactl cluster diff --adopt")
		p.Line("To have what the configuration says, or to bring back what is missing: hactl cluster diff --drop")
	case len(r.Problems)+len(r.FromFile)+len(r.Findings) == 0:
		p.Line("Nothing differs from the configuration.")
	}
	r.printDeviations(p)
	return p.Err
}
