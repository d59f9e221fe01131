//go:build linux

// Command chaos injects faults, one at a time, into a real cluster in the lab
// under constant load. After each fault it checks that the interrupted command
// succeeds when it is run again, that no acknowledged write is lost, and that
// the cluster is healthy.
//
// The seed determines the sequence of faults. Each fault depends only on the
// seed and its number: --seed S --from K --faults 1 repeats one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/machine"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/e2e/pages"
)

// options are the flags.
type options struct {
	seed         uint64
	from, faults int
	only         string
	slow         bool
	lab, hactl   string
	log, raw     string
	report       string
	logsDir      string
	slack        time.Duration // added to the limit on gaps between writes
}

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 1, "seed that determines the faults")
	flag.IntVar(&o.from, "from", 1, "the number of the first fault")
	flag.IntVar(&o.faults, "faults", 200, "number of faults")
	flag.StringVar(&o.only, "only", "", "only these kinds of faults, separated by commas; this changes the faults of a seed; slow kinds: "+lifeNames())
	flag.BoolVar(&o.slow, "slow", false, "also inject each slow kind once; not with --only")
	flag.StringVar(&o.lab, "lab", "chaos", "name of the lab, which only one run can use at a time")
	flag.StringVar(&o.hactl, "hactl", "bin/hactl", "the hactl to test")
	flag.StringVar(&o.log, "log", "logs/chaos.jsonl", "log file of the run")
	flag.StringVar(&o.raw, "raw", "", "file for all results; a run that does not begin with fault 1 adds the faults that it lacks")
	flag.StringVar(&o.logsDir, "logs", "logs/chaos", "directory for the nodes' logs after a failure")
	flag.StringVar(&o.report, "report", "", "page whose generated part gets the report; none if empty")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, unix.SIGTERM)
	defer cancel()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	list, err := o.plan()
	if err != nil {
		return err
	}
	r, err := o.openRecord()
	if err != nil {
		return err
	}
	if len(r.Results) == 0 { // a new record has a new log
		if err := os.Remove(o.log); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	// Without a new fault, only the report is written.
	for _, part := range byLab(r.lacks(list)) {
		var more record
		more, err = runSession(ctx, o, part, func(more record) error { return r.with(more).save(o.raw) })
		if r = r.with(more); err != nil {
			break
		}
	}
	if len(r.Results) > 0 {
		fmt.Print("\n", r.table())
	}
	// An interrupted run writes no report: a changed file would give the next build another
	// version, and the run could not be continued.
	if err == nil && len(r.Results) > 0 && o.report != "" {
		err = pages.WriteGenerated(o.report, "make chaos", r.page())
	}
	return errors.Join(err, r.verdict())
}

// plan returns the faults that the flags select.
func (o options) plan() ([]fault, error) {
	if o.slow && o.only != "" {
		return nil, errors.New("--slow adds kinds that --only leaves out: use one of the two")
	}
	chosen, err := o.kinds()
	if err != nil {
		return nil, err
	}
	list, err := plan(o.seed, o.from, o.faults, chosen)
	if err != nil || !o.slow {
		return list, err
	}
	slow, err := planSlow(o.seed)
	return append(list, slow...), err
}

// kinds returns the kinds of faults that the flags select.
func (o options) kinds() ([]kind, error) {
	if o.only == "" {
		return kinds(), nil
	}
	all := allKinds()
	var list []kind
	for name := range strings.SplitSeq(o.only, ",") {
		k, err := kindByName(all, strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		list = append(list, k)
	}
	// The first fault of each epoch must be one that happens during init.
	if !slices.ContainsFunc(list, func(k kind) bool { return k.first }) {
		list = append(list, firstKinds()...)
	}
	return list, nil
}

// runSession runs faults that need the same type of lab in a new one. It calls save after each fault.
func runSession(ctx context.Context, o options, list []fault, save func(record) error) (r record, err error) {
	log, err := openJournal(o.log)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, log.close()) }()
	dir, err := os.MkdirTemp("", "hactl-chaos-")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	clock := filepath.Join(dir, "hactl-clock")
	if needsClock(list) {
		fmt.Fprintln(os.Stderr, "building hactl with an adjustable clock; the first build takes minutes")
		if err := buildClock(ctx, clock); err != nil {
			return r, err
		}
	}
	size := labFor(list[0]).layout()
	size.Name, size.Progress = o.lab, os.Stderr
	lab, err := nodes.Up(ctx, size)
	if err != nil {
		return r, err
	}
	// The lab is taken down even if ctx is done.
	defer func() { err = errors.Join(err, lab.Down(context.WithoutCancel(ctx))) }()
	if err := lab.InstallHactl(ctx, o.hactl); err != nil {
		return r, err
	}
	if r.Versions, err = machine.Versions(ctx, lab); err != nil {
		return r, err
	}
	began := time.Now()
	p := &session{cluster: newCluster(lab, log, o.hactl), options: o, record: &r}
	p.clock = clock
	p.save = func() error {
		r.Took = time.Since(began)
		return save(r)
	}
	err = p.runAll(ctx, list)
	return r, errors.Join(err, p.save())
}
