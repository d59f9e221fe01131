package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/internal/report"
)

const (
	// mostChanges is how many lines the summary of a plan has, and mostNamed how many hosts one line names.
	mostChanges = 30
	mostNamed   = 4
	// widestColumn keeps one long name from moving all values to the right.
	widestColumn = 32
)

var signs = map[step.ChangeKind]string{step.Adds: "+", step.Removes: "-", step.Alters: "~"}

// printChanges writes what a plan changes. If that is too much, it leaves out new objects, and then other additions.
func printChanges(p *report.Printer, changes []step.Change) {
	shown := slices.Clone(changes)
	for _, isObject := range []bool{true, false} {
		for i := len(shown) - 1; i >= 0 && len(shown) > mostChanges; i-- {
			if shown[i].Kind == step.Adds && shown[i].IsObject == isObject {
				shown = slices.Delete(shown, i, i+1)
			}
		}
	}
	width := 0
	for _, c := range shown {
		width = min(max(width, len(c.What)), widestColumn)
	}
	for _, c := range shown {
		value := c.From + c.To
		if c.From != "" && c.To != "" {
			value = c.From + " → " + c.To
		}
		if len(c.Hosts) > 0 {
			value = strings.TrimSpace(value + " on " + report.Names(c.Hosts, mostNamed))
		}
		p.Line("%s", strings.TrimRight(fmt.Sprintf("  %s %-*s  %s", signs[c.Kind], width, c.What, value), " "))
	}
	if more := len(changes) - len(shown); more > 0 {
		p.Line("  + and %d more; to see all: --output json", more)
	}
}

var availabilities = map[step.Availability]string{
	step.Available:   "The API stays available.",
	step.MayPause:    "Clients of the API may have to wait.",
	step.Interrupted: "The API is down for a while.",
	step.Down:        "The API is down now.",
	step.Destroyed:   "The cluster and its data are destroyed.",
}

// printCost writes nothing for a new cluster.
func printCost(p *report.Printer, c *step.Cost) {
	if c == nil || c.API == "" {
		return
	}
	var sentences []string
	say := func(verb string, hosts []string) {
		if len(hosts) > 0 {
			sentences = append(sentences, verb+" "+report.Names(hosts, mostNamed)+".")
		}
	}
	say("Reboots", c.Reboots)
	say("May restart the control plane of", c.Restarts)
	say("May restart the kubelet or other services of", c.ServiceRestarts)
	if len(sentences) == 0 && c.API == step.Available {
		sentences = append(sentences, "Restarts no host or service.")
	}
	if say("Drains", c.Drains); len(c.Drains) == 0 && c.API != step.Destroyed {
		sentences = append(sentences, "Drains no node.")
	}
	const width = 96
	line := ""
	for _, sentence := range append(sentences, availabilities[c.API]) {
		if line != "" && len(line)+len(sentence) >= width {
			p.Line("%s", line)
			line = ""
		}
		line = strings.TrimSpace(line + " " + sentence)
	}
	p.Line("%s", line)
}
