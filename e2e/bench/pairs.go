//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/nodes"
)

// measureClusters measures all selected settings, and saves the record after each pair.
func measureClusters(ctx context.Context, o options, r *record) error {
	list, err := settings(o.balancers, o.machines)
	if err != nil {
		return err
	}
	return o.inLab(ctx, r, nodes.Options{ControlPlanes: 3, Workers: 1, LoadBalancers: 1}, func(b *bench) error {
		if err := r.checkOneBuild(list); err != nil {
			return err
		}
		for n := range o.warmUp {
			o.say("warm-up: pair %d of %d", n+1, o.warmUp)
			if _, err := b.pair(ctx); err != nil {
				return err
			}
		}
		var errs []error
		for i, s := range list {
			b.setting = s
			b.say("setting %d of %d: %s, %s", i+1, len(list), s.balancer, s.speed)
			// One tool may not work behind one load balancer.
			if err := b.series(ctx, r); err != nil {
				errs = append(errs, fmt.Errorf("%s, %s: %w", s.balancer, s.speed, err))
			}
			if ctx.Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	})
}

// bench measures in one lab.
type bench struct {
	options
	setting
	lab      *nodes.Lab
	used     bool     // the nodes must be wiped
	commands []string // of both tools, without secrets
}

// series measures all pairs of the setting.
func (b *bench) series(ctx context.Context, r *record) error {
	s := series{Balancer: b.balancer.name, Speed: b.speed.name, Build: r.build}
	_, s.Baseline = filepath.Split(b.baseline)
	count := min(b.pairs, b.otherPairs)
	if s.place() == 0 {
		count = b.pairs
	}
	for n := range count {
		b.say("pair %d of %d", n+1, count)
		p, err := b.pair(ctx)
		if err != nil {
			return err
		}
		s.Pairs, s.Commands = append(s.Pairs, p), b.commands
		r.replace(s)
		if err := writeJSON(b.raw, r); err != nil {
			return err
		}
	}
	return nil
}

// pair measures all tools with joins at once. In the first setting, hactl and kubeadm also join one by one.
func (b *bench) pair(ctx context.Context) (p pair, err error) {
	b.commands = nil
	tools := map[mode][]tool{atOnce: {hactl, kubeadm}}
	if b.setting == (setting{balancers[0], speeds[0]}) {
		tools[serial] = []tool{hactl, kubeadm}
	}
	if b.baseline != "" {
		tools[atOnce] = append(tools[atOnce], baseline)
	}
	for _, how := range []mode{serial, atOnce} {
		for _, by := range tools[how] {
			c, err := b.cluster(ctx, by, how, &p)
			if err != nil {
				return p, err
			}
			p.Clusters = append(p.Clusters, c)
		}
	}
	return p, nil
}

// attempts is how often a failed cluster is tried. The report counts failures;
// one failure does not discard the measurements before it.
const attempts = 3

// cluster measures one cluster of one tool.
func (b *bench) cluster(ctx context.Context, by tool, how mode, p *pair) (cluster, error) {
	for n := 1; ; n++ {
		if err := b.prepareNodes(ctx); err != nil {
			return cluster{}, err
		}
		building := &builder{lab: b.lab, tool: by, endpoint: b.endpoint(b.lab)}
		if by == baseline {
			building.tool = hactl
			err := b.lab.InstallHactl(ctx, b.baseline)
			if err != nil {
				return cluster{}, err
			}
			unix.Sync()
		}
		c, err := building.build(ctx, how)
		c.Tool = by
		if err == nil {
			c.Working, err = building.awaitWorking(ctx)
		}
		if err == nil {
			if how == atOnce {
				b.commands = append(b.commands, building.shown...)
			}
			b.say("  %s, %s: all Ready after %.1f s, working after %.1f s; other programs used %.0f %% of the machine", by, how, c.Ready, c.Working, c.Others*100)
			return c, nil
		}
		if ctx.Err() != nil || n == attempts {
			return c, err
		}
		p.Failed = append(p.Failed, by)
		b.say("  %s, %s, failed: %v", by, how, err)
	}
}

// prepareNodes wipes the nodes if they were used, waits until all data is on the disk,
// and applies the setting.
func (b *bench) prepareNodes(ctx context.Context) error {
	if err := b.lab.Throttle(1); err != nil {
		return err
	}
	if b.used {
		var wiping errgroup.Group
		for _, n := range b.lab.Nodes() {
			wiping.Go(func() error { return n.Wipe(ctx) })
		}
		if err := wiping.Wait(); err != nil {
			return err
		}
		if err := b.install(ctx); err != nil {
			return err
		}
	}
	b.used = true
	unix.Sync()
	if err := b.setUp(ctx, b.lab); err != nil {
		return err
	}
	return b.lab.Throttle(b.share)
}

// install copies hactl and this program, as the meter, to every node. kubeadm is
// already there.
func (b *bench) install(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return errors.Join(b.lab.InstallHactl(ctx, b.hactl), b.lab.Install(ctx, self, meter.Path, 0o755))
}
