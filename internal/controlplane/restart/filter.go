package restart

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

const (
	chain = "HACTL-RESTART"
	// flushUnit is the name of the transient timer and service that empty the chain.
	flushUnit = "hactl-restart-flush"
	// Rules have an effect only for so long, because hactl may be killed: those of a
	// drain, and one that covers a restart of etcd.
	drainLasts = 5 * time.Second
	etcdLasts  = 30 * time.Second
)

// filter is a chain of the packet filter for packets that reach this node.
type filter struct {
	r     *Restarter
	tool  string // iptables or ip6tables
	lasts time.Duration
	timer bool // a timer removes the rules, because they cannot expire
}

// open returns an empty chain for the packets to an address of this node, without what
// a run that was killed has left. The caller must close it.
func (r *Restarter) open(ctx context.Context, address string, lasts time.Duration) (*filter, error) {
	f := &filter{r: r, tool: "iptables", lasts: lasts}
	if a, err := netip.ParseAddr(address); err == nil && a.Is6() {
		f.tool = "ip6tables"
	}
	f.close(ctx)
	if err := f.run(ctx, "-N", chain); err != nil {
		return f, err
	}
	return f, f.run(ctx, "-I", "INPUT", "-j", chain)
}

func (f *filter) close(ctx context.Context) {
	ctx = context.WithoutCancel(ctx)
	_ = f.run(ctx, "-D", "INPUT", "-j", chain)
	if err := f.run(ctx, "-F", chain); err == nil && f.timer {
		f.stopTimer(ctx)
	}
	_ = f.run(ctx, "-X", chain)
}

func (f *filter) run(ctx context.Context, args ...string) error {
	_, err := f.r.Host.Exec(ctx, append([]string{f.tool, "--wait", "1"}, args...)...)
	return err
}

// refuse makes the port refuse new connections.
func (f *filter) refuse(ctx context.Context, port string) error {
	return f.add(ctx, "--dport", port, "--syn", "-j", "REJECT", "--reject-with", "tcp-reset")
}

// refuseLoopback makes the port refuse new connections at the loopback addresses only. An API server
// that is ready has its connection to itself already.
func (f *filter) refuseLoopback(ctx context.Context, port string) error {
	return f.addFor(ctx, []string{"-d", f.loopback()}, "--dport", port, "--syn", "-j", "REJECT", "--reject-with", "tcp-reset")
}

// add appends a rule for TCP. It spares the loopback addresses, at which the API server is
// a client of itself.
func (f *filter) add(ctx context.Context, rule ...string) error {
	return f.addFor(ctx, []string{"!", "-d", f.loopback()}, rule...)
}

func (f *filter) loopback() string {
	if f.tool == "ip6tables" {
		return "::1"
	}
	return "127.0.0.0/8"
}

func (f *filter) addFor(ctx context.Context, destination []string, rule ...string) error {
	until := f.r.now().Add(f.lasts).UTC().Format("2006-01-02T15:04:05")
	head := slices.Concat([]string{"-A", chain}, destination, []string{"-p", "tcp"})
	if !f.timer {
		noExpiry := f.run(ctx, slices.Concat(head, []string{"-m", "time", "--datestop", until}, rule)...)
		if noExpiry == nil {
			return nil
		}
		// The kernels of RHEL 8 and 9 are built without NETFILTER_XT_MATCH_TIME.
		if err := f.startTimer(ctx); err != nil {
			return fmt.Errorf("%w; start a timer instead: %w", noExpiry, err)
		}
	}
	return f.run(ctx, slices.Concat(head, rule)...)
}

// startTimer makes systemd empty the chain in time, even if hactl is killed.
func (f *filter) startTimer(ctx context.Context) error {
	f.stopTimer(ctx) // a killed run may have left one
	_, err := f.r.Host.Exec(ctx, "systemd-run", "--quiet", "--collect", "--unit="+flushUnit,
		"--on-active="+f.lasts.String(), "--timer-property=AccuracySec=100ms",
		f.tool, "--wait", "-F", chain)
	f.timer = err == nil
	return err
}

func (f *filter) stopTimer(ctx context.Context) {
	_, _ = f.r.Host.Exec(ctx, "systemctl", "stop", flushUnit+".timer") // fails if there is none
}
