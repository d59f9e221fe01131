//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/nodes"
)

// A size is a number of hosts, of which three are control planes.
type size int

// String returns the number.
func (s size) String() string { return strconv.Itoa(int(s)) }

var sizes = []size{4, 20}

// upkeep are the cluster commands that reach hosts, and have no aim against a baseline. They follow each other on one cluster.
var upkeep = []operation{
	creation,
	{name: "`status`", command: "status", repeats: 2},
	{name: "`plan`", command: "plan", repeats: 2},
	{name: "`check`", command: "check"},
	{name: "`diff`", command: "diff"},
	{name: "`repair` without damage", command: "repair --yes"},
	{name: "`kubeconfig`", command: "kubeconfig"},
	{name: "`logs`", command: "logs cp-2 etcd"},
	{name: "`import`", command: "import root@10.0.0.11"},
	{name: "`support`", command: "support /root/support.tar.gz"},
	{name: "`snapshot save`", command: "snapshot save /root/saved.snapshot --recipients-file /root/.ssh/id_ed25519.pub"},
	{name: "`snapshot verify`", command: "snapshot verify latest"},
	{name: "`snapshot get`", command: "snapshot get latest configmaps --namespace kube-system"},
	{name: "`renew all`", command: "renew all --yes"},
	{name: "`encryption rotate`", command: "encryption rotate --yes"},
	{name: "`rotate-ca all`", command: "rotate-ca all --yes"},
	{name: "`rotate-ca --finish`", command: "rotate-ca --finish --force --yes"},
	{name: "`reboot`", command: "reboot --yes"},
	{name: "`reset`", command: "reset --yes"},
}

// measureUpkeep times those commands once on each size of cluster.
func measureUpkeep(ctx context.Context, o options, r *record) error {
	chosen, err := choose("--hosts", o.sizes, sizes)
	if err != nil {
		return err
	}
	if err := r.describeMachine(); err != nil {
		return err
	}
	for _, hosts := range chosen {
		all := routine{by: hactl, program: o.hactl, workers: int(hosts) - 3, operations: upkeep, files: "upkeep-" + hosts.String()}
		err := withLab(ctx, nodes.Options{Bare: true, ControlPlanes: 3, Workers: all.workers}, func(lab *nodes.Lab) error {
			run, err := o.operate(ctx, lab, all)
			if err == nil {
				r.Upkeep = append(slices.DeleteFunc(r.Upkeep, func(old operated) bool { return old.Hosts == run.Hosts }), run)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("cluster commands on %d hosts: %w", hosts, err)
		}
	}
	slices.SortFunc(r.Upkeep, func(a, b operated) int { return a.Hosts - b.Hosts })
	return nil
}

// longestStep returns the event that ends the longest step on a host. A line of a log or a file is no event.
func longestStep(lines []meter.Line) (longest event) {
	for _, l := range lines {
		var e event
		if json.Unmarshal([]byte(l.Text), &e) == nil && e.Step != "" && e.Seconds > longest.Seconds {
			longest = e
		}
	}
	return longest
}

// writeUpkeep writes the section about those commands.
func (r record) writeUpkeep(b *strings.Builder) {
	if len(r.Upkeep) == 0 {
		return
	}
	smallest := r.Upkeep[0]
	fmt.Fprintf(b, "\n### The other cluster commands\n\nhactl %s; one run each.\n\n| |", smallest.Build)
	for _, run := range r.Upkeep {
		fmt.Fprintf(b, " %d hosts |", run.Hosts)
	}
	fmt.Fprintf(b, " longest step on one of %d |\n|---|%s---|\n", smallest.Hosts, strings.Repeat("--:|", len(r.Upkeep)))
	for _, op := range upkeep {
		fmt.Fprintf(b, "| %s |", op.name)
		for _, run := range r.Upkeep {
			fmt.Fprintf(b, " %s s |", number(run.Timings[op.name].Seconds))
		}
		if t := smallest.Timings[op.name]; t.Step != "" {
			fmt.Fprintf(b, " %s, %s s", t.Step, number(t.StepSeconds))
		}
		b.WriteString(" |\n")
	}
}
