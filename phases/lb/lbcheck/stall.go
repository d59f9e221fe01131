package lbcheck

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

const (
	haproxyFile = "/etc/haproxy/haproxy.cfg"
	// fileLimit is how much of it is read, in bytes.
	fileLimit = 1 << 20
	// stall is the shortest delay of an answer that counts as one.
	stall = time.Second

	cutsFix = "close connections only when a server is down, as this file does: hactl lb render haproxy"
)

// ownFile warns if the HAProxy on this host closes the connections of an API server that stalls.
func (i *Inspection) ownFile(ctx context.Context) {
	file, _ := i.Files.ReadHead(ctx, haproxyFile, fileLimit) // most hosts have none
	for _, port := range i.serverPorts() {
		after := lbfiles.CutsAfter(file, port)
		if after == 0 || after >= lbfiles.StallLimit {
			continue
		}
		fix := cutsFix
		if lbfiles.Outdated(file) {
			fix = "an earlier hactl wrote it; update it: hactl cluster apply, or here the same hactl lb install as before"
		}
		i.report.add(CutsSlow.finding(fmt.Sprintf("this host's HAProxy closes all connections of an API server that stalls for %s", after),
			fmt.Errorf("%s has on-marked-down shutdown-sessions with a quick check", haproxyFile), fix))
	}
}

// serverPorts returns those of the known API servers, and the usual one.
func (i *Inspection) serverPorts() []uint16 {
	ports := []uint16{config.DefaultBindPort}
	for _, s := range i.Servers {
		ports = append(ports, s.Address.Port())
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// course is what one open connection has gone through.
type course struct {
	// stalled is when the slowest answer was asked for, and took how long that took.
	stalled time.Time
	took    time.Duration
	closed  time.Time // zero if it is still open
}

// watchStalls keeps two connections to each API server open until the returned function is called,
// one of them through the balancer. If a server stalls and only that one ends, the balancer has cut it.
func (i *Inspection) watchStalls(ctx context.Context) (judge func()) {
	ctx, stop := context.WithCancel(workflow.Reporting(ctx, "", func(workflow.Event) {}, i.Now))
	var running sync.WaitGroup
	follow := func(c *apiprobe.Held) *course {
		found := &course{}
		running.Go(func() { *found = ping(ctx, c) })
		return found
	}
	balanced, direct := map[lbfiles.Server]*course{}, map[lbfiles.Server]*course{}
	for n := 0; n < i.rounds() && len(direct) < len(i.Servers) && !i.slow; n++ {
		through, err := apiprobe.Hold(ctx, i.Dial, i.addresses()[n%len(i.addresses())], i.Address.Host)
		if err != nil {
			break // the measurement will report it
		}
		s, known := i.serverOf(through.Leaf)
		if !known || balanced[s] != nil {
			through.Close()
			continue
		}
		balanced[s] = follow(through)
		if own, err := apiprobe.Hold(ctx, i.Dial, s.Address.String(), s.Address.Addr().String()); err == nil {
			direct[s] = follow(own)
		}
	}
	return func() {
		stop()
		running.Wait()
		for _, s := range i.Servers {
			d, b := direct[s], balanced[s]
			if d == nil || d.took < stall || b.closed.Before(d.stalled) || b.closed.Sub(d.stalled) > min(d.took+stall, lbfiles.StallLimit) {
				continue
			}
			i.report.add(CutsSlow.finding(fmt.Sprintf("the balancer closed a connection to %s, which was only slow", s.Name),
				fmt.Errorf("it answered after %s on a direct connection", d.took.Round(pace)), cutsFix))
		}
	}
}

// ping asks on a connection until that or ctx ends.
func ping(ctx context.Context, c *apiprobe.Held) (found course) {
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	_ = wait.For(ctx, 0, wait.Condition{What: "the measurement ends", Check: func(ctx context.Context) (bool, string, error) {
		began := time.Now()
		err := c.Ask()
		switch took := time.Since(began); {
		case err != nil && ctx.Err() == nil:
			found.closed = time.Now()
		case err == nil && took > found.took:
			found.stalled, found.took = began, took
		}
		return err != nil, "", nil
	}})
	return found
}
