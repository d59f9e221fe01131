//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// quietTime is how long writes must succeed before a fault, so that it does not
// coincide with the recovery from the previous one.
const quietTime = 500 * time.Millisecond

// session is a run of many faults.
type session struct {
	*cluster
	options      options
	record       *record
	save         func() error // saves the record
	clusterReady bool         // the cluster exists and is healthy
}

// runAll runs all faults, one after the other. After a failed fault, the next
// one gets a new cluster. The error is one of the run itself.
func (p *session) runAll(ctx context.Context, list []fault) error {
	for _, f := range list {
		if err := p.prepare(ctx, f); err != nil {
			return errors.Join(err, p.endLoad())
		}
		r := p.runFault(ctx, f)
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), p.endLoad())
		}
		p.record.Results = append(p.record.Results, r)
		p.log.write(entry{What: "result", Node: f.Node, Text: r.Problem, Seconds: r.Seconds, Result: &r})
		fmt.Println(r.line())
		if r.Problem != "" {
			p.collectLogs(ctx, f)
		}
		if err := p.save(); err != nil {
			return errors.Join(err, p.endLoad())
		}
	}
	return p.endLoad()
}

// prepare creates a cluster if the fault needs one and there is none.
func (p *session) prepare(ctx context.Context, f fault) error {
	if f.Number%epoch == 1 {
		p.noteError(p.endLoad())
		p.clusterReady = false
		return nil
	}
	if p.clusterReady {
		return nil
	}
	began := time.Now()
	if err := p.create(ctx); err != nil {
		// That is a failure, too, but the other faults can still run.
		p.noteError(fmt.Errorf("create a cluster: %w", err))
		p.noteError(p.endLoad())
		if err := p.create(ctx); err != nil {
			return fmt.Errorf("create a cluster: %w", err)
		}
	}
	p.clusterReady = true
	fmt.Printf("     a new cluster in %.1f s\n", time.Since(began).Seconds())
	return nil
}

// noteError records an error outside of a fault: the run fails, but continues.
func (p *session) noteError(err error) {
	if err != nil {
		p.record.OtherErrors = append(p.record.OtherErrors, err.Error())
		p.log.write(entry{What: "error", Text: err.Error()})
		fmt.Println("    ", err)
	}
}

// endLoad ends the load of the cluster.
func (p *session) endLoad() error {
	if p.load == nil {
		return nil
	}
	l := p.load
	p.load = nil
	err := l.finish()
	p.record.Writes += len(l.written)
	p.record.Reads += l.reads
	return err
}

// runFault runs a fault and returns its result.
func (p *session) runFault(ctx context.Context, f fault) result {
	p.log.beginFault(f)
	began := time.Now()
	p.faultEnd = began
	err := p.injectFault(ctx, f)
	now := time.Now()
	r := result{fault: f, Seconds: seconds(now.Sub(began)), Healthy: seconds(now.Sub(p.faultEnd))}
	if p.load != nil {
		gap, missing := p.load.longestGap(now)
		r.Gap = seconds(gap)
		err = errors.Join(err, missing)
		limit := gapLimit(f)
		if limit == 0 {
			p.load.outage += gap
		}
		if err == nil && limit > 0 && gap > limit+p.options.slack && f.Number%epoch != 1 {
			err = fmt.Errorf("no write was acknowledged for %.1f s, the limit is %s", gap.Seconds(), limit)
		}
	}
	if err != nil {
		r.Problem = err.Error()
	}
	p.clusterReady = err == nil
	return r
}

// injectFault runs the fault and waits until the cluster is healthy.
func (p *session) injectFault(ctx context.Context, f fault) error {
	k, err := kindByName(allKinds(), f.Kind)
	if err != nil {
		return err
	}
	if p.load != nil {
		p.load.resetGap(time.Now())
		sleep(ctx, quietTime)
	}
	if err := k.run(ctx, p.cluster, f); err != nil {
		return err
	}
	return p.waitHealthy(ctx, planes[f.Number%len(planes)])
}

// collectLogs saves the nodes' logs after a failed fault.
func (p *session) collectLogs(ctx context.Context, f fault) {
	dir := filepath.Join(p.options.logsDir, fmt.Sprintf("%d-%d", f.Seed, f.Number))
	fmt.Printf("     repeat it: %s\n     the nodes' logs: %s\n", p.options.repeatCommand(f), dir)
	if err := p.lab.CollectLogs(ctx, dir); err != nil {
		fmt.Println("     collect logs:", err)
	}
	// A broken cluster may have had too little load.
	_ = p.endLoad()
}

// repeatCommand returns the command that repeats one fault.
func (o options) repeatCommand(f fault) string {
	text := fmt.Sprintf("go run ./e2e/chaos --seed %d --from %d --faults 1", f.Seed, f.Number)
	switch {
	case o.only != "":
		text += fmt.Sprintf(" --only %q", o.only)
	case f.isSlow():
		text += fmt.Sprintf(" --only %q", f.Kind)
	}
	return text
}
