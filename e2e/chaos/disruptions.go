//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// backLimit is how long a killed process may take to run again.
const backLimit = time.Minute

// kills kills all processes of that name with SIGKILL. systemd or the kubelet
// restarts all of them but hactl.
func kills(process string) disruption {
	var before string
	h := disruption{what: "SIGKILL for " + process}
	h.begin = func(ctx context.Context, c *cluster, f fault) (err error) {
		if before, err = pids(ctx, c.node(f.Node), process); err != nil {
			return err
		}
		c.log.event(f.Node, "kill", process+" "+before)
		if before == "" {
			return nil // not started yet, or it has ended
		}
		return kill(ctx, c.node(f.Node), process)
	}
	if process == "hactl" {
		h.judge = func(o outcome) error {
			if o.code == killed || o.code == 0 {
				return nil
			}
			return fmt.Errorf("hactl was killed, but %w", o.err())
		}
		return h
	}
	h.end = func(ctx context.Context, c *cluster, f fault) error {
		if before == "" || f.Variant == "" {
			return nil
		}
		return waitFor(ctx, backLimit, process+" runs again on "+f.Node, func(ctx context.Context) error {
			now, err := pids(ctx, c.node(f.Node), process)
			if err == nil && (now == "" || now == before) {
				err = fmt.Errorf("processes %q", now)
			}
			return err
		})
	}
	return h
}

// pids returns the IDs of the processes of that name, "" if there are none.
func pids(ctx context.Context, n *nodes.Node, process string) (string, error) {
	r, err := n.Run(ctx, "pgrep", "-x", process)
	var exit *nodes.ExitError
	if errors.As(err, &exit) && exit.Result.Code == 1 {
		return "", nil
	}
	return strings.Join(strings.Fields(string(r.Stdout)), " "), err
}

func kill(ctx context.Context, n *nodes.Node, process string) error {
	_, err := n.Run(ctx, "pkill", "-KILL", "-x", process)
	var exit *nodes.ExitError
	if errors.As(err, &exit) && exit.Result.Code == 1 {
		return nil // it has ended meanwhile
	}
	return err
}

// powerOff cuts a machine's power and restores it.
var powerOff = disruption{
	what:  "power off",
	begin: func(ctx context.Context, c *cluster, f fault) error { return c.node(f.Node).PowerOff(ctx) },
	end: func(ctx context.Context, c *cluster, f fault) error {
		if err := c.node(f.Node).Boot(ctx); err != nil {
			return err
		}
		return c.lab.PodNetwork(ctx, podCIDR)
	},
	judge: func(outcome) error { return nil }, // the result of the command is lost
}

// cutOff disconnects a machine's network.
var cutOff = disruption{
	what:  "cable out",
	begin: func(ctx context.Context, c *cluster, f fault) error { return c.node(f.Node).CutOff(ctx) },
	end:   func(ctx context.Context, c *cluster, f fault) error { return c.node(f.Node).Reconnect(ctx) },
}

// rule is an iptables rule without -I or -D.
type rule []string

// filtered drops packets in a machine's own firewall.
func filtered(rules func(*cluster, fault) []rule) disruption {
	change := func(ctx context.Context, c *cluster, f fault, how string) error {
		var errs []error
		for _, r := range rules(c, f) {
			_, err := c.node(f.Node).Run(ctx, append([]string{"iptables", "-w", how}, r...)...)
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	}
	return disruption{
		what:  "firewall",
		begin: func(ctx context.Context, c *cluster, f fault) error { return change(ctx, c, f, "-I") },
		end:   func(ctx context.Context, c *cluster, f fault) error { return change(ctx, c, f, "-D") },
	}
}

// between returns rules that block traffic from and to a node.
func between(n *nodes.Node) []rule {
	return []rule{{"INPUT", "-s", n.Address().String(), "-j", "DROP"}, {"OUTPUT", "-d", n.Address().String(), "-j", "DROP"}}
}

func fromPeers(c *cluster, f fault) (list []rule) {
	for _, name := range planes {
		if name != f.Node {
			list = append(list, between(c.node(name))...)
		}
	}
	return list
}

func fromBalancer(c *cluster, _ fault) []rule { return between(c.node(balancer)) }

func incoming(*cluster, fault) []rule { return []rule{{"INPUT", "-i", "host0", "-j", "DROP"}} }

func outgoing(*cluster, fault) []rule { return []rule{{"OUTPUT", "-o", "host0", "-j", "DROP"}} }

func lossy(*cluster, fault) []rule {
	return []rule{{"INPUT", "-i", "host0", "-m", "statistic", "--mode", "random", "--probability", "0.5", "-j", "DROP"}}
}
