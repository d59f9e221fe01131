package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// mostChangedLines limits those of one host.
const mostChangedLines = 10

// hostNotes returns a note for each host with some lines, without those that are shown already.
func hostNotes(seen *observe.Examination, shown func(host, line string) bool, linesOf func(*nodeinfo.Facts) []string) (notes []string) {
	for _, h := range seen.Spec.Hosts {
		facts := seen.Hosts[h.Name]
		if facts == nil || len(notes) == report.Most {
			continue
		}
		var lines []string
		all := linesOf(facts)
		for _, line := range all[:min(len(all), mostChangedLines)] {
			if line = textfile.Foreign(line); !shown(h.Name, line) {
				lines = append(lines, line)
			}
		}
		if len(lines) > 0 {
			notes = append(notes, h.Name+": "+strings.Join(lines, "\n"))
		}
	}
	return notes
}

// changedFiles returns notes for a cluster that works: the lines with which no check has passed yet.
func changedFiles(seen *observe.Examination) []string {
	notes := hostNotes(seen, func(string, string) bool { return false }, func(f *nodeinfo.Facts) []string { return f.Changes })
	if len(notes) > 0 {
		notes = append(notes, "to record those lines, once their programs run with them: hactl cluster check")
	}
	return notes
}

// possibleCauses returns notes for a cluster in trouble: what preflight would refuse, and what has changed in the
// files and on the machines. It leaves out the evidence of damage. Checked are the changes that a check has shown.
func possibleCauses(ctx context.Context, f *fleet.Fleet, seen *observe.Examination, damage []nodeinfo.Damage, checked []string) []string {
	shown := func(host, line string) bool {
		isEvidence := func(d nodeinfo.Damage) bool { return d.Node == host && slices.Contains(d.Evidence, line) }
		isChecked := func(note string) bool { return strings.HasPrefix(note, host+": ") && strings.Contains(note, line) }
		return slices.ContainsFunc(damage, isEvidence) || slices.ContainsFunc(checked, isChecked)
	}
	notes := hostNotes(seen, shown, func(f *nodeinfo.Facts) []string { return slices.Concat(f.Unfit, f.Changes) })
	if silent := slices.DeleteFunc(slices.Sorted(maps.Keys(f.Silent)), f.Answers); len(silent) > 0 {
		notes = append(notes, "if only the network of "+report.Names(silent, report.Most)+" is lost, its console can show what has changed; "+
			"see: hactl help troubleshooting.md when-the-machine-has-changed")
	}
	if len(checked) > 0 {
		return notes
	}
	changes, _ := podcheck.Changes(ctx, f, troubleIn(seen, damage))
	return append(notes, changes...)
}

// troubleIn returns the hosts on which something fails without a known cause.
func troubleIn(seen *observe.Examination, damage []nodeinfo.Damage) podcheck.Trouble {
	t := podcheck.Trouble{WithoutFiles: true}
	failing, explained := map[string]bool{}, map[string]bool{}
	for _, d := range damage {
		failing[d.Node], explained[d.Node] = true, explained[d.Node] || d.Condition != nodeinfo.Failing && !d.Latent
		t.Symptom.Text += strings.Join(d.Evidence, "\n")
	}
	if s := seen.Report; s != nil && s.Report != nil {
		for _, finding := range s.Findings {
			failing[finding.Node], t.Symptom.Text = true, t.Symptom.Text+finding.Why
		}
		for _, n := range slices.DeleteFunc(slices.Clone(s.Nodes.Items), func(n health.Node) bool { return n.Ready }) {
			failing[n.Name] = true
		}
	}
	for _, h := range seen.Spec.Hosts {
		if facts := seen.Hosts[h.Name]; facts != nil && facts.Busy == "" && failing[h.Name] && !explained[h.Name] {
			t.Hosts = append(t.Hosts, h.Name)
		}
	}
	return t
}
