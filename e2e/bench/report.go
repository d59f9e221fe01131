//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/e2e/machine"
)

// idle is the share of the processors, in percent, that may be used outside of the
// lab on an idle machine. The kernel itself needs some.
const idle = 10

// report returns the record in Markdown, as a part of docs/measurements.md.
func report(r record) string {
	var b strings.Builder
	r.writeCircumstances(&b)
	if len(r.Series) > 0 {
		if r.Series[0].place() == 0 {
			r.Series[0].writeCreation(&b)
		}
		writeSettings(&b, r.Series)
	}
	r.writeUpgrades(&b)
	r.writeCommands(&b)
	r.writeUpkeep(&b)
	r.writeDatastores(&b)
	r.writeWays(&b)
	return b.String()
}

// writeCircumstances writes what all figures depend on.
func (r record) writeCircumstances(b *strings.Builder) {
	versions := slices.DeleteFunc(slices.Clone(r.Versions), func(v machine.Version) bool { return v.Of == string(hactl) })
	fmt.Fprintf(b, "Measured on %s", r.Machine)
	if len(versions) > 0 { // bare machines get their software from hactl
		fmt.Fprintf(b, ", with %s", machine.Describe(versions))
	}
	b.WriteString(".\n")
	if others := r.others(); others.Median > idle {
		fmt.Fprintf(b, "\n**The machine was not idle: other programs took %s %% of it. These numbers are rough.**\n", cell(others))
	}
	failed := map[tool]int{}
	for _, p := range r.pairs() {
		for _, t := range p.Failed {
			failed[t]++
		}
	}
	if len(failed) > 0 {
		fmt.Fprintf(b, "\nClusters that failed and were created again: %d of hactl, %d of kubeadm.\n", failed[hactl], failed[kubeadm])
	}
}

const comparisonHead = "| | hactl | kubeadm | ratio |\n|---|--:|--:|--:|\n"

func (s series) writeCreation(b *strings.Builder) {
	fmt.Fprintf(b, "\n### Create a cluster\n\nhactl %s; %s; pairs of runs: %d.\n\n%s", s.Build, s.title(), len(s.Pairs), comparisonHead)
	s.writeEnd(b, "working", working)
	s.writeEnd(b, "all Ready", allReady)
	for _, m := range measures {
		writeMeasure(b, m, s.values(m, hactl), s.values(m, kubeadm))
	}
}

// writeEnd compares the times until an end, with each tool's faster order of joins.
func (s series) writeEnd(b *strings.Builder, name string, until end) {
	ours, theirs := s.best(until, hactl), s.best(until, kubeadm)
	m := measure{name: fmt.Sprintf("%s (hactl joins %s, kubeadm %s)", name, ours, theirs), unit: "s"}
	if times := s.times(until, hactl, ours); len(times) > 0 {
		writeMeasure(b, m, times, s.times(until, kubeadm, theirs))
	}
}

// writeSettings writes only ratios, of the runs in which both tools join at once.
func writeSettings(b *strings.Builder, list []series) {
	b.WriteString("\n| Ratios if both join at once | pairs | working | all Ready | init |\n|---|--:|--:|--:|--:|\n")
	for _, s := range list {
		row := func(title string, of tool) {
			fmt.Fprintf(b, "| %s | %d |", title, len(s.Pairs))
			for _, m := range []measure{{of: end(working).in(atOnce)}, {of: end(allReady).in(atOnce)}, {of: forEach(atOnce, isInit, command.wall)}} {
				if list := ratios(s.values(m, of), s.values(m, kubeadm)); len(list) > 0 {
					fmt.Fprintf(b, " %s", cell(spreadOf(list)))
				}
				b.WriteString(" |")
			}
			fmt.Fprintln(b)
		}
		row(s.title(), hactl)
		if s.Baseline != "" {
			row("the same with "+s.Baseline, baseline)
		}
	}
}

// title names the setting. The usual speed goes without saying.
func (s series) title() string {
	place := s.place()
	parts := []string{balancers[place%len(balancers)].title, speeds[place/len(balancers)].title}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

// writeMeasure writes one line of a comparison.
func writeMeasure(b *strings.Builder, m measure, ours, theirs []float64) {
	fmt.Fprintf(b, "| %s | %s %s | %s %s | %s |\n", m.name,
		number(spreadOf(ours).Median), m.unit, number(spreadOf(theirs).Median), m.unit, cell(spreadOf(ratios(ours, theirs))))
}

// cell returns "median (minimum to maximum)", or the only value.
func cell(s spread) string {
	if s.Min == s.Max {
		return number(s.Median)
	}
	return fmt.Sprintf("%s (%s to %s)", number(s.Median), number(s.Min), number(s.Max))
}

// number formats with two decimal places below 10, one below 100, else none.
func number(v float64) string {
	switch {
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// pairs returns those of all settings.
func (r record) pairs() (list []pair) {
	for _, s := range r.Series {
		list = append(list, s.Pairs...)
	}
	return list
}

// others returns the share that was used outside of the lab, in percent.
func (r record) others() spread {
	var list []float64
	for _, p := range r.pairs() {
		for _, c := range p.Clusters {
			list = append(list, c.Others*100)
		}
	}
	return spreadOf(list)
}
