//go:build linux

// Command bench compares hactl and kubeadm: alternately, on the same nodes,
// images, settings and Kubernetes build, each time on clean nodes. kubeadm has
// no cluster commands, so those are compared with an earlier hactl.
//
// The requirements are those of the lab (see e2e/README.md) and an otherwise
// idle machine. It writes all measurements to a JSON file, with the times of the
// phases, and a summary into a page.
//
// The measurements have several parts, which --only selects, and the clusters are
// measured in several settings. With --from, a part or a setting can be added to an
// earlier record, or be measured again.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/e2e/pages"
)

// options are the flags.
type options struct {
	pairs, otherPairs, warmUp int
	upgrades, operations      int
	balancers, machines       string
	sizes                     string
	hactl, baseline           string
	only, from                string
	raw, report               string

	began time.Time
}

func main() {
	if len(os.Args) > 2 && os.Args[1] == meter.Command {
		exit(meter.Run(os.Args[2:], os.Stdout))
		return
	}
	o := options{began: time.Now()}
	flag.IntVar(&o.pairs, "pairs", 5, "number of measurements of each tool in each mode, with the first load balancer and speed")
	flag.IntVar(&o.otherPairs, "other-pairs", 2, "the same number for all others, and for each datastore; at most that of --pairs")
	flag.IntVar(&o.warmUp, "warm-up", 1, "number of pairs before them that are discarded")
	flag.IntVar(&o.upgrades, "upgrades", 1, "number of upgrades by each tool")
	flag.IntVar(&o.operations, "commands", 3, "number of runs of the cluster commands, by hactl and by the baseline")
	flag.StringVar(&o.balancers, "balancers", "", "load balancers to measure with, of "+names(balancers)+"; default: all")
	flag.StringVar(&o.machines, "machines", "", "speeds of the machine to measure, of "+names(speeds)+"; the second one only with the first load balancer; default: all")
	flag.StringVar(&o.sizes, "hosts", "", "numbers of hosts to time the other cluster commands on, of "+names(sizes)+"; default: all")
	flag.StringVar(&o.hactl, "hactl", "bin/hactl", "the hactl to measure")
	flag.StringVar(&o.baseline, "baseline", "", "an earlier hactl to measure beside each pair; the report shows the name of its file")
	flag.StringVar(&o.only, "only", "", "parts to measure, of "+names(parts)+"; default: all, or none with --from")
	flag.StringVar(&o.from, "from", "", "an earlier record; what is measured now replaces the same part of it")
	flag.StringVar(&o.raw, "raw", "logs/bench.json", "file for all measurements")
	flag.StringVar(&o.report, "report", "logs/benchmarks.md", "page whose generated part gets the report")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, unix.SIGTERM)
	defer cancel()
	exit(run(ctx, o))
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// say prints a line of progress with the time since the start.
func (o options) say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%6s  %s\n", time.Since(o.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// A part of the measurements can be selected, and measured again later.
type part struct {
	name    string
	measure func(context.Context, options, *record) error
}

// String returns the name.
func (p part) String() string { return p.name }

var parts = []part{
	{"clusters", measureClusters}, {"sqlite", measureDatastores}, {"agent", measureAgent}, {"upgrades", measureUpgrades},
	{"commands", measureCommands}, {"link", measureLink}, {"upkeep", measureUpkeep},
}

func run(ctx context.Context, o options) (err error) {
	lacksPairs := min(o.pairs, o.otherPairs) < 1
	hasNegativeCount := min(o.warmUp, o.upgrades, o.operations) < 0
	if lacksPairs || hasNegativeCount {
		return errors.New("--pairs and --other-pairs must be at least 1, --warm-up, --upgrades and --commands at least 0")
	}
	var r record
	chosen, err := choose("--only", o.only, parts)
	if err != nil {
		return err
	}
	if o.from != "" {
		if r, err = readRecord(o.from); err != nil {
			return err
		}
		if o.only == "" {
			chosen = nil
		}
	}
	if len(chosen) > 0 {
		if o.hactl, err = copyProgram(o.hactl); err != nil {
			return err
		}
		defer os.Remove(o.hactl)
	}
	var errs []error
	for _, p := range chosen {
		if ctx.Err() == nil {
			o.say("measure %s", p)
			errs = append(errs, p.measure(ctx, o, &r), writeJSON(o.raw, r))
		}
	}
	return errors.Join(append(errs, publish(o, r))...)
}

// publish writes the report, or only prints it if no clusters were measured.
func publish(o options, r record) error {
	text := report(r)
	fmt.Print(text)
	if len(r.Series) == 0 {
		return nil
	}
	return pages.WriteGenerated(o.report, "make bench", text)
}

// withLab calls use with a new lab.
func withLab(ctx context.Context, layout nodes.Options, use func(*nodes.Lab) error) (err error) {
	layout.Name, layout.Progress = "bench", os.Stderr
	lab, err := nodes.Up(ctx, layout)
	if err != nil {
		return err
	}
	// The lab is taken down even if ctx is done.
	defer func() { err = errors.Join(err, lab.Down(context.WithoutCancel(ctx))) }()
	return use(lab)
}

// inLab calls measure with a new lab that has hactl and the meter.
func (o options) inLab(ctx context.Context, r *record, layout nodes.Options, measure func(*bench) error) error {
	return withLab(ctx, layout, func(lab *nodes.Lab) (err error) {
		b := &bench{options: o, lab: lab, setting: setting{balancers[0], speeds[0]}}
		if err := b.install(ctx); err != nil {
			return err
		}
		if r.build, err = hactlBuild(ctx, lab); err != nil {
			return err
		}
		if layout.From == build.Current {
			if err := r.describe(ctx, lab); err != nil {
				return err
			}
		}
		return measure(b)
	})
}

// copyProgram copies the program to a temporary file, so that a later build does
// not change what is measured. The caller must remove the file.
func copyProgram(program string) (string, error) {
	from, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := os.CreateTemp("", "hactl-bench-")
	if err != nil {
		return "", err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, os.Remove(to.Name()))
	}
	return to.Name(), nil
}

func readRecord(name string) (r record, err error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

func writeJSON[T any](name string, value T) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return write(name, append(data, '\n'))
}

func write(name string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o644)
}
