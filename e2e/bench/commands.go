//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

const clusterFile = "/root/cluster.yaml"

// operated is one cluster that a hactl has taken through all operations.
type operated struct {
	Tool    tool
	Build   string
	Hosts   int
	Timings map[string]timing // by the name of the operation
	Others  float64           // share of the processors that was used outside of the lab, 0 to 1
}

// timing is the cost of one cluster command.
type timing struct {
	Seconds float64
	Used    float64 // CPU time of the whole lab meanwhile, in seconds
	Peak    int64   // memory on the operator's machine, in bytes
	// Step is the longest one on a host, which is a node command unless the run only waits.
	Step        string
	StepSeconds float64
}

// An operation is a cluster command, with what leads to it.
type operation struct {
	name    string
	command string
	// edit is a sed script for the cluster file, and lose are the hosts that fall silent.
	edit string
	lose []string
	// repeats is the number of further runs of a short command that changes nothing. The median one counts.
	repeats int
}

var creation = operation{name: "the README's `apply`, from bare machines", command: "apply --yes"}

// operations follow each other on one cluster. They have the addresses of the README.
var operations = []operation{
	creation,
	{name: "`status`", command: "status", repeats: 4},
	{name: "an `apply` with nothing to do", command: "apply --yes", repeats: 4},
	{name: "a new worker", command: "apply --yes", edit: "/^hosts:/a - {name: worker-2, address: 10.0.0.22}"},
	{name: "a changed flag", command: "apply --yes", edit: "/^kind: ClusterConfiguration/a apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}"},
	{name: "`recover --lost`", command: "recover --lost cp-1,cp-2 --yes", lose: []string{"cp-1", "cp-2"}},
}

// hostLink is the speed of each host's link in the part "link", in Mbit/s. On real networks, downloads are most of a creation.
const hostLink = 100

// operationLimit is how long one cluster command may take. A reboot of twenty hosts is the longest.
const operationLimit = time.Hour

// breather is the pause before each operation, so that none pays for the end of the one before it.
const breather = 5 * time.Second

// measureCommands times the cluster commands of hactl and of the baseline.
func measureCommands(ctx context.Context, o options, r *record) error {
	return o.inTurn(ctx, r, routine{workers: 1, operations: operations, files: "commands"}, &r.Commands)
}

// measureLink times their creation of a cluster behind limited links.
func measureLink(ctx context.Context, o options, r *record) error {
	return o.inTurn(ctx, r, routine{workers: 1, operations: []operation{creation}, megabits: hostLink, files: "link"}, &r.Link)
}

// inTurn runs a routine with hactl and with the baseline, each time in a new lab. It stores the runs if all succeed.
func (o options) inTurn(ctx context.Context, r *record, each routine, runs *[]operated) error {
	if err := r.describeMachine(); err != nil {
		return err
	}
	programs := map[tool]string{hactl: o.hactl, baseline: o.baseline}
	var list []operated
	for range o.operations {
		for _, by := range []tool{hactl, baseline} {
			if programs[by] == "" {
				continue
			}
			each.by = by
			each.program = programs[by]
			err := withLab(ctx, nodes.Options{Bare: true, ControlPlanes: 3, Workers: 2}, func(lab *nodes.Lab) error {
				run, err := o.operate(ctx, lab, each)
				list = append(list, run)
				return err
			})
			if err != nil {
				return fmt.Errorf("cluster commands of %s: %w", by, err)
			}
		}
	}
	*runs = list
	return nil
}

// A routine is a list of operations that one hactl runs on a new cluster.
type routine struct {
	by         tool
	program    string
	workers    int
	operations []operation
	megabits   int    // that each host can receive in a second, 0 for no limit
	files      string // a part of the names of the files with its output
}

// operate runs a routine on bare machines, from an operator's machine that alone has the program.
func (o options) operate(ctx context.Context, lab *nodes.Lab, s routine) (operated, error) {
	run := operated{Tool: s.by, Hosts: 3 + s.workers, Timings: map[string]timing{}}
	if err := describeCluster(ctx, lab, s.program, s.workers); err != nil {
		return run, err
	}
	if s.megabits > 0 {
		for _, n := range lab.Nodes() {
			if err := n.LimitLink(ctx, s.megabits); err != nil {
				return run, err
			}
		}
	}
	machine, err := startLoad(lab)
	if err != nil {
		return run, err
	}
	for i, op := range s.operations {
		m, err := op.median(ctx, lab)
		events := filepath.Join(filepath.Dir(o.raw), fmt.Sprintf("bench-%s-%s-%d.json", s.files, s.by, i+1))
		if err := errors.Join(err, writeJSON(events, m)); err != nil {
			return run, fmt.Errorf("%s: %w; its output is in %s", op.name, err, events)
		}
		step := longestStep(m.Stdout)
		run.Timings[op.name] = timing{
			Seconds: m.Ended.Sub(m.Began).Seconds(), Used: m.Used, Peak: m.Peak, Step: step.Step, StepSeconds: step.Seconds,
		}
		o.say("  %s, %s: %.1f s, and %.1f s of CPU time", s.by, op.name, run.Timings[op.name].Seconds, m.Used)
	}
	version, versionErr := lab.Node(laptop.Name).Run(ctx, "hactl", "version", "-o", "short")
	run.Build = strings.TrimSpace(string(version.Stdout))
	_, run.Others, err = machine.sinceStart()
	return run, errors.Join(versionErr, err)
}

// describeCluster boots the operator's machine, and writes the README's file there.
func describeCluster(ctx context.Context, lab *nodes.Lab, program string, workers int) error {
	describe := "hactl cluster new --virtual-ip 10.0.0.100/24 cp-1=10.0.0.11 cp-2=10.0.0.12 cp-3=10.0.0.13"
	for i := range workers {
		name := fmt.Sprint("worker-", i+1)
		describe += " " + name + "=" + lab.Node(name).Address().String()
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	operator, err := laptop.Add(ctx, lab, program)
	if err != nil {
		return err
	}
	// An earlier hactl may ask for releases that the lab does not have.
	script := describe + " --kubernetes-version " + lab.Versions().Kubernetes + " | grep -v imageTag"
	file, err := operator.Run(ctx, "sh", "-ec", laptop.Localize(lab, script))
	if err != nil {
		return err
	}
	defer unix.Sync() // or writing out the lab would delay etcd
	return errors.Join(
		operator.WriteFile(ctx, clusterFile, []byte(laptop.Localize(lab, string(file.Stdout))), 0o600),
		operator.CopyTo(ctx, self, meter.Path, 0o755))
}

// median returns the middle one of an operation's runs, or the first that fails.
func (op operation) median(ctx context.Context, lab *nodes.Lab) (meter.Result, error) {
	var runs []meter.Result
	for range 1 + op.repeats {
		m, err := op.measure(ctx, lab)
		if err != nil {
			return m, err
		}
		runs = append(runs, m)
	}
	slices.SortFunc(runs, func(a, b meter.Result) int { return cmp.Compare(a.Ended.Sub(a.Began), b.Ended.Sub(b.Began)) })
	return runs[len(runs)/2], nil
}

// measure fails unless the command exits with 0.
func (op operation) measure(ctx context.Context, lab *nodes.Lab) (meter.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, operationLimit)
	defer cancel()
	operator := lab.Node(laptop.Name)
	_, err := operator.Run(ctx, "sed", "-i", "-e", laptop.Localize(lab, op.edit), clusterFile)
	for _, name := range op.lose {
		err = errors.Join(err, lab.Node(name).CutOff(ctx), lab.Node(name).Pause())
	}
	if err != nil {
		return meter.Result{}, err
	}
	time.Sleep(breather)
	command := "env HACTL_CLUSTER_FILE=" + clusterFile + " hactl cluster " + laptop.Localize(lab, op.command) + " -o json"
	m, err := measureInLab(ctx, lab, operator, strings.Fields(command))
	if err == nil && m.Code != 0 {
		err = fmt.Errorf("exit code %d", m.Code)
	}
	return m, err
}

// writeCommands writes the sections about the cluster commands that have a baseline.
func (r record) writeCommands(b *strings.Builder) {
	writeOperations(b, "The cluster commands", operations, r.Commands)
	writeOperations(b, fmt.Sprintf("With %d Mbit/s for each host", hostLink), []operation{creation}, r.Link)
}

func writeOperations(b *strings.Builder, title string, rows []operation, all []operated) {
	runs := map[tool][]operated{}
	others := 0.0
	for _, run := range all {
		runs[run.Tool] = append(runs[run.Tool], run)
		others = max(others, 100*run.Others)
	}
	if len(runs[hactl]) == 0 {
		return
	}
	fmt.Fprintf(b, "\n### %s\n\nhactl %s; runs: %d; CPU used outside of the lab: %.0f %%.\n\n",
		title, runs[hactl][0].Build, len(runs[hactl]), others)
	values := func(by tool, op operation, of func(timing) float64) (list []float64) {
		for _, run := range runs[by] {
			list = append(list, of(run.Timings[op.name]))
		}
		return list
	}
	seconds := func(t timing) float64 { return t.Seconds }
	if len(runs[baseline]) == 0 {
		b.WriteString("| | hactl |\n|---|--:|\n")
		for _, op := range rows {
			fmt.Fprintf(b, "| %s | %s s |\n", op.name, cell(spreadOf(values(hactl, op, seconds))))
		}
		return
	}
	fmt.Fprintf(b, "| | hactl | hactl %s | ratio | of the lab's CPU time | of peak memory |\n|---|--:|--:|--:|--:|--:|\n", runs[baseline][0].Build)
	for _, op := range rows {
		median := func(by tool) string { return number(spreadOf(values(by, op, seconds)).Median) }
		ratio := func(of func(timing) float64) spread {
			return spreadOf(ratios(values(hactl, op, of), values(baseline, op, of)))
		}
		used := ratio(func(t timing) float64 { return t.Used })
		peak := ratio(func(t timing) float64 { return float64(t.Peak) })
		fmt.Fprintf(b, "| %s | %s s | %s s | %s | %s | %s |\n",
			op.name, median(hactl), median(baseline), cell(ratio(seconds)), number(used.Median), number(peak.Median))
	}
}
