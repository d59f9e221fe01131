package cluster

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// Result is a plan, before or after it has run.
type Result struct {
	step.Plan
	// Done means that the stages have run.
	Done bool `json:"done"`
	// Cluster is what the user has after an apply.
	Cluster *Summary `json:"cluster,omitempty"`
	// Damage is what needs hactl cluster repair, or the user.
	Damage []nodeinfo.Damage `json:"damage,omitempty"`
	Ending
	// FailOnSteps makes a plan with steps a failure, for --exit-code.
	FailOnSteps bool `json:"-"`

	// Brief leaves the commands out of the text.
	Brief bool `json:"-"`

	// treats says that the stages are those of a repair.
	treats bool
	// preface is shown before the steps; it may be nil.
	preface func(*report.Printer)
	// state is what the plan was made from, and seen the search for damage within those questions, or nil.
	state *view.State
	seen  *observe.Examination
	// before is what was wrong before the first step.
	before baseline
	// seenAfter is the search for damage within the questions of the plan after the run, or nil.
	seenAfter *observe.Examination
}

// Code is 1 if something that the file asks for had to be skipped, or if the cluster is damaged or needs attention.
func (r *Result) Code() faults.Code {
	if len(r.Skipped)+len(r.Damage)+len(r.Findings) > 0 || r.FailOnSteps && len(r.Stages) > 0 {
		return faults.CodeFailed
	}
	return 0
}

// addFindingsOfCheck adds what the check at the end of a run has left to the user.
func (r *Result) addFindingsOfCheck() {
	r.Skipped = append(r.Skipped, r.Broken...)
	for _, caveat := range r.Caveats {
		if !slices.Contains(r.Notes, caveat) {
			r.Notes = append(r.Notes, caveat)
		}
	}
}

// mostSkipped is how many skipped things a text has in full.
const mostSkipped = 8

// Text writes a plan that has not run with its summary last, and otherwise the verdict first.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	if r.preface != nil {
		r.preface(p)
	}
	if r.treats {
		printTreatment(p, r.Damage)
	}
	isPending := !r.Done && len(r.Stages) > 0
	if isPending {
		r.printStages(p)
	} else if verdict := r.verdict(); verdict != "" {
		p.Line("%s", verdict)
	}
	if r.Cluster != nil {
		r.Cluster.print(p, r.Check)
	}
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
	r.printAdvice(p)
	for _, left := range r.Left { // all of them, because no later run repeats them
		printFinding(p, "left over", left)
	}
	r.printSkipped(p)
	if !r.treats && len(r.Damage) > 0 {
		printDamage(p, r.Damage)
	}
	r.printFindings(p)
	if !r.treats && len(r.Damage) > 0 && isPending {
		p.Line("%s", r.verdict())
	}
	if !r.Done {
		r.printSummary(p)
	}
	return p.Err
}

func (r *Result) verdict() string {
	switch {
	case r.treats:
	case r.isRecovered && len(r.Damage)+len(r.Findings) > 0:
		return "The cluster is recovered; do not repeat the recovery. But something needs attention; see below."
	case len(r.Damage) == 0 && len(r.Findings) > 0 && len(r.Skipped) > 0:
		return "Some things were skipped, and something needs attention; see below."
	case len(r.Damage) == 0 && len(r.Findings) > 0:
		return "All steps have run, but something needs attention; see below."
	case len(r.Damage) > 0 && len(r.Skipped) > 0 && r.Done:
		return "Some things are damaged or were skipped; see below. Everything else is done."
	case len(r.Damage) > 0 && r.Done:
		return "All steps have run, but the cluster is damaged; see below."
	case len(r.Damage) > 0:
		return "The cluster is damaged."
	case len(r.Skipped) > 0 && r.Done:
		return "Some things were skipped; see below. Everything else is done."
	case len(r.Skipped) > 0:
		return "Some things have to be skipped; see below."
	case r.Done:
		return "Done."
	case r.isTroubled:
		return "Nothing to do. But something needs attention; see below."
	default:
		return "Nothing to do."
	}
	return ""
}

func (r *Result) printSkipped(p *report.Printer) {
	var rest []string
	for i, s := range r.Skipped {
		if i < mostSkipped {
			printFinding(p, "skipped", s)
		} else {
			rest = append(rest, s.What)
		}
	}
	if len(rest) > 0 {
		p.Line("also skipped: %s; to see all: --output json", report.Names(rest, report.Most))
	}
}

func (r *Result) printStages(p *report.Printer) {
	for i, s := range r.Stages {
		if r.Brief {
			var hosts []string
			for _, t := range s.Tasks {
				hosts = append(hosts, t.Host)
			}
			p.Line("%2d. %-24s %s", i+1, s.Name, report.Names(hosts, mostNamed))
			continue
		}
		if b := r.Baseline; b != nil && i == r.Preliminary {
			p.Line("   %s: %s, before the changes", b.Host, b.Title())
		}
		printStage(p, i+1, s)
	}
	if r.Target != nil {
		printTarget(p, r.Target)
	}
}

// printSummary comes last, so that it is on the screen with the question.
func (r *Result) printSummary(p *report.Printer) {
	if len(r.Stages) > 0 {
		p.Line("")
		printChanges(p, r.Changes)
	}
	for _, m := range r.Moves {
		p.Line("moved: %s from %s to %s", cmp.Or(textfile.Foreign(m.Host), "the endpoint"), m.Old, m.New)
	}
	for _, o := range r.Overrides[:min(len(r.Overrides), report.Most)] {
		p.Line("overrides: %s", o)
	}
	if more := len(r.Overrides) - report.Most; more > 0 {
		p.Line("overrides: %d more changes of others; to see all: --output json", more)
	}
	for _, t := range r.Takeovers {
		p.Line("warning: takeover of %s", t)
	}
	for _, line := range slices.Concat(r.Consequences, r.DataLoss) {
		p.Line("warning: %s", line)
	}
	for _, d := range r.Downgrades {
		p.Line("warning: downgrade: %s", d)
	}
	printCost(p, r.Cost)
}

func printTarget(p *report.Printer, id *step.Identity) {
	age, nodes := "not known", "not known, because the API does not answer"
	if id.Age > 0 {
		age = duration.HumanDuration(id.Age)
	}
	if len(id.Nodes) > 0 {
		nodes = fmt.Sprintf("%d: %s", len(id.Nodes), report.Names(id.Nodes, report.Most))
	}
	p.Line("")
	p.Line("The cluster on these hosts:")
	p.Line("  name      %s", cmp.Or(textfile.Foreign(id.Name), "not known"))
	p.Line("  endpoint  %s", cmp.Or(id.Endpoint, "not known"))
	p.Line("  age       %s", age)
	p.Line("  Nodes     %s", nodes)
	if len(id.Unlisted) > 0 {
		p.Line("  not in the file: %s", report.Names(id.Unlisted, report.Most))
	}
}

// anyHost stands for the name of a task's host in steps that several hosts share.
const anyHost = "HOST"

// printStage merges neighbors that have the same reason and steps. It names every host.
func printStage(p *report.Printer, number int, s step.Stage) {
	pace := ""
	if len(s.Tasks) > 1 {
		pace = " (" + string(s.Pace) + ")"
	}
	p.Line("%d. %s%s", number, s.Name, pace)
	var hosts []string
	for i, t := range s.Tasks {
		hosts = append(hosts, t.Host)
		lines := describeTask(t, anyHost)
		if i+1 < len(s.Tasks) && slices.Equal(describeTask(s.Tasks[i+1], anyHost), lines) {
			continue
		}
		if len(hosts) == 1 {
			lines = describeTask(t, t.Host)
		}
		p.Line("   %s: %s", strings.Join(hosts, ", "), lines[0])
		for _, st := range lines[1:] {
			p.Line("     %s", st)
		}
		hosts = nil
	}
}

// describeTask returns the reason, and a line for each step. A drain calls the task's host by that name.
func describeTask(t step.Task, name string) []string {
	lines := []string{t.Reason}
	for _, s := range t.Steps {
		lines = append(lines, describeStep(t, s, name))
	}
	for _, s := range slices.Concat(t.AfterFailure, t.Undo, t.TakeBack) {
		lines = append(lines, "after a failure: "+describeStep(t, s, name))
	}
	return lines
}

func describeStep(t step.Task, s step.Step, name string) string {
	words := slices.Clone(s.Command)
	if i := slices.Index(words, t.Host); i >= 0 && (s.Action == step.Forecast || s.Action == step.Drain) {
		words[i] = name
	}
	line := cmp.Or(shell.Quote(words...), s.Title())
	switch {
	case s.Action == step.Revoke:
		line += " ID"
	case s.Action == step.Export:
		line = shell.Quote("rm", "-rf", s.Path) + "; " + line
	case s.Action == step.Pipe:
		line += " <(on " + s.SourceHost + ": " + shell.Quote(s.Feed...) + ")"
	case s.Action == step.Pull:
		line += " &"
	case s.Action == step.Run && s.Source != "":
		line += " <" + shell.Quote(s.Source)
	}
	if s.Host != t.Host {
		line = "on " + s.Host + ": " + line
	}
	return line
}
