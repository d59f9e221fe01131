package machinestate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/host"
)

// Report says what has changed on a host since the check passed there.
type Report struct {
	// Since is when the check passed with the recorded state, zero without a record.
	Since time.Time `json:"since,omitzero"`
	// Changes are the differences from the recorded machine, the most likely cause of a failure first.
	Changes []Change `json:"changes,omitempty"`
	// Unchanged are the areas that were compared, and have none.
	Unchanged []Area `json:"unchanged,omitempty"`
	// Files are the changed lines of the components' files.
	Files []string `json:"files,omitempty"`
	// Edited names the services that run with such lines.
	Edited []string `json:"edited,omitempty"`
	// Earlier is what had changed between the last two records. The check does not try everything.
	Earlier []string `json:"earlier,omitempty"`
	// State is the present one, for a comparison with other hosts.
	State State `json:"state,omitempty"`
}

// Examine compares a machine with its record. It changes nothing.
func Examine(ctx context.Context, h host.Machine) *Report {
	last, earlier := readRecord(ctx, h, File), readRecord(ctx, h, Earlier(File))
	if last.State == nil {
		last, earlier = earlier, record{}
	}
	r := &Report{Since: last.Seen, State: Read(ctx, h)}
	r.Changes = last.changesTo(r.State)
	if slices.ContainsFunc(r.Changes, Change.isLossOfBridge) && (reader{h}).awaitsFirstPod(ctx) {
		r.Changes = slices.DeleteFunc(r.Changes, Change.isLossOfBridge)
	}
	for area := range last.State {
		if len(r.State[area]) > 0 && !slices.ContainsFunc(r.Changes, func(c Change) bool { return c.Area == area }) {
			r.Unchanged = append(r.Unchanged, area)
		}
	}
	slices.Sort(r.Unchanged)
	r.Earlier = Unexplained(earlier.changesTo(last.State))
	return r
}

// MostLines is how many changes of each kind a summary has.
const MostLines = 8

// Likely describes those of some changes that often break something.
func Likely(changes []Change) []string {
	return linesOf(slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.weight() < likely }), Change.String)
}

// linesOf describes the first changes of a list.
func linesOf(changes []Change, describe func(Change) string) (lines []string) {
	for _, c := range changes[:min(len(changes), MostLines)] {
		lines = append(lines, describe(c))
	}
	if more := len(changes) - MostLines; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more, which are less likely to matter", more))
	}
	return lines
}

// first returns the first lines that a host has sent, each as one short line.
func first(lines []string) (short []string) {
	for _, line := range lines[:min(len(lines), MostLines+1)] {
		short = append(short, textfile.Foreign(line))
	}
	return short
}

// Accepted returns a note about the result of Unexplained, after a check has passed; "" for none.
func Accepted(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "the check passes, although this has changed since the one before:\n" + strings.Join(first(lines), "\n")
}

// Differs reports whether anything has changed since the record.
func (r *Report) Differs() bool { return len(r.Changes)+len(r.Files) > 0 }

// Summary returns a text of a few lines for a host on which something fails, "" without a record.
func (r *Report) Summary(s Symptom) string {
	if r.Since.IsZero() && !r.Differs() {
		return ""
	}
	since := "since the check passed"
	if !r.Since.IsZero() {
		since += " at " + r.Since.UTC().Format(time.RFC3339)
	}
	heading, lines := "what has changed "+since+", most likely first:", linesOf(ranked(r.Changes, s), Change.String)
	// An edit is deliberate and rare, so only a grave change is more likely.
	if slices.ContainsFunc(r.Changes, func(c Change) bool { return c.IsGrave() && !c.isSymptom() }) {
		lines = append(lines, first(r.Files)...)
	} else {
		lines = append(first(r.Files), lines...)
	}
	if len(lines) == 0 {
		heading = "nothing that hactl records has changed " + since
	}
	var unchanged []string
	for _, area := range r.Unchanged[:min(len(r.Unchanged), 2*len(weights))] {
		unchanged = append(unchanged, string(area))
	}
	if len(unchanged) > 0 {
		lines = append(lines, "unchanged: "+textfile.Foreign(strings.Join(unchanged, ", ")))
	}
	if len(r.Earlier) > 0 && len(r.Files)+len(Likely(r.Changes)) == 0 {
		lines = append(append(lines, "what had changed before that check:"), first(r.Earlier)...)
	}
	return strings.Join(append([]string{heading}, lines...), "\n")
}

// SummaryBeside is Summary for a host without a record. Names lists the working hosts.
func (r *Report) SummaryBeside(names string, working []State, s Symptom) string {
	lines := append(first(r.Files), linesOf(ranked(compareHosts(r.State, working), s), Change.besideOthers)...)
	if len(lines) == 0 {
		return "it has no record of a passed check, and does not differ from " + names
	}
	return "it has no record of a passed check, and differs from " + names + ", most likely first:\n" + strings.Join(lines, "\n")
}
