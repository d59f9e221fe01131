//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	podCIDR = "10.244.0.0/16"
	// clusterLimit is how long one cluster may take to be Ready.
	clusterLimit = 10 * time.Minute
	kubeconfig   = "KUBECONFIG=/etc/kubernetes/admin.conf"
)

// builder creates one cluster with one tool and measures it.
type builder struct {
	lab      *nodes.Lab
	tool     tool
	endpoint string
	flags    []string  // of init
	zero     time.Time // the start of the first command
	joins    joinCommands
	shown    []string // the commands without secrets, for the report
}

// joiners returns the nodes that join, in order.
func (b *builder) joiners() []*nodes.Node {
	return slices.DeleteFunc(b.lab.Nodes(), func(n *nodes.Node) bool { return n.Role() == nodes.LoadBalancer || n.Name() == "cp-1" })
}

// build creates a cluster on clean nodes.
func (b *builder) build(ctx context.Context, how mode) (cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterLimit)
	defer cancel()
	c := cluster{Tool: b.tool, Mode: how}
	load, err := startLoad(b.lab)
	if err != nil {
		return c, err
	}
	first, err := b.init(ctx)
	if err != nil {
		return c, err
	}
	// Both tools get the pod network in the same way, at the same moment.
	if err := b.lab.PodNetwork(ctx, podCIDR); err != nil {
		return c, err
	}
	ready := make(chan map[string]time.Time, 1)
	var all errgroup.Group
	all.Go(func() error { return b.watchReady(ctx, ready) })
	joined, err := b.join(ctx, how)
	if err != nil {
		cancel()
		_ = all.Wait() // its error is that of the cancelled context
		return c, err
	}
	if err := all.Wait(); err != nil {
		return c, err
	}
	c.Commands = append([]command{first}, joined...)
	c.Nodes = map[string]float64{}
	for name, at := range <-ready {
		c.Nodes[name] = at.Sub(b.zero).Seconds()
		c.Ready = max(c.Ready, c.Nodes[name])
	}
	for _, x := range c.Commands {
		c.Ready = max(c.Ready, x.End)
	}
	c.Used, c.Others, err = load.sinceStart()
	return c, err
}

func (b *builder) init(ctx context.Context) (command, error) {
	argv := []string{
		string(b.tool), "init", "--control-plane-endpoint", b.endpoint, "--upload-certs",
		"--pod-network-cidr", podCIDR, "--kubernetes-version", b.lab.Versions().Kubernetes,
	}
	argv = append(argv, b.flags...)
	m, err := b.run(ctx, "cp-1", argv)
	if err != nil {
		return command{}, err
	}
	b.zero = m.Began
	if b.tool == hactl {
		b.joins, err = hactlJoins(m.Stdout)
	} else {
		b.joins, err = kubeadmJoins(m.Stdout)
	}
	if err != nil {
		return command{}, err
	}
	b.shown = []string{b.redactedCommand(argv), b.redactedCommand(b.joins.controlPlane), b.redactedCommand(b.joins.worker)}
	return b.command("cp-1", m)
}

// join joins all other nodes.
func (b *builder) join(ctx context.Context, how mode) ([]command, error) {
	var running errgroup.Group
	if how == serial {
		running.SetLimit(1)
	}
	joiners := b.joiners()
	done := make([]command, len(joiners))
	for i, n := range joiners {
		running.Go(func() error {
			argv := b.joins.worker
			if n.Role() == nodes.ControlPlane {
				argv = b.joins.controlPlane
			}
			m, err := b.run(ctx, n.Name(), argv)
			if err != nil {
				return err
			}
			done[i], err = b.command(n.Name(), m)
			return err
		})
	}
	return done, running.Wait()
}

// withCommonFlags adds the flags that all commands of the tool get here.
func (b *builder) withCommonFlags(argv []string) []string {
	argv = slices.Clone(argv)
	if checks := b.lab.IgnoredChecks(); checks != "" {
		argv = append(argv, "--ignore-preflight-errors="+checks)
	}
	if b.tool == hactl {
		argv = append(argv, "-o", "json") // for the times of the phases
	}
	return argv
}

func (b *builder) redactedCommand(argv []string) string { return redacted(b.withCommonFlags(argv)) }

// measureInLab measures a command on a node, and the CPU time of all nodes meanwhile.
func measureInLab(ctx context.Context, lab *nodes.Lab, on *nodes.Node, argv []string) (meter.Result, error) {
	before, err := lab.ProcessorTime()
	if err != nil {
		return meter.Result{}, err
	}
	m, err := meter.Measure(ctx, on, argv)
	if err != nil {
		return m, err
	}
	after, err := lab.ProcessorTime()
	m.Used = (after - before).Seconds()
	return m, err
}

// run runs one command of the tool on a node and measures it.
func (b *builder) run(ctx context.Context, node string, argv []string) (meter.Result, error) {
	m, err := measureInLab(ctx, b.lab, b.lab.Node(node), b.withCommonFlags(argv))
	if err == nil && m.Code != 0 {
		var out strings.Builder
		for _, l := range m.Stdout[max(0, len(m.Stdout)-10):] {
			out.WriteString(l.Text + "\n")
		}
		err = fmt.Errorf("%s: %s: exit code %d\n%s%s", node, redacted(argv), m.Code, out.String(), m.Stderr)
	}
	return m, err
}

// command converts a measurement for the record.
func (b *builder) command(node string, m meter.Result) (command, error) {
	c := command{Node: node, Start: m.Began.Sub(b.zero).Seconds(), End: m.Ended.Sub(b.zero).Seconds(), CPU: m.CPU, Used: m.Used, Peak: m.Peak, Mapped: m.Mapped}
	if b.tool == kubeadm {
		c.Spans = kubeadmSpans(m.Stdout, b.zero, m.Ended)
		return c, nil
	}
	var err1, err2 error
	c.Spans, err1 = hactlSpans(m.Stdout, b.zero)
	c.Notes, err2 = hactlNotes(m.Stdout, b.zero)
	return c, errors.Join(err1, err2)
}

// watchReady waits until all nodes are Ready at the same time, and sends since
// when each node is.
func (b *builder) watchReady(ctx context.Context, ready chan<- map[string]time.Time) error {
	since := map[string]time.Time{}
	for ctx.Err() == nil {
		if err := b.watchOnce(ctx, since); err != nil {
			return err
		}
		if b.allReady(since) {
			ready <- since
			return nil
		}
		// The watch ended, as it does when API servers start and stop.
	}
	return fmt.Errorf("waiting for all nodes to be Ready: %w; Ready are %v", ctx.Err(), since)
}

// watchOnce reads one watch until all nodes are Ready or the watch ends.
func (b *builder) watchOnce(ctx context.Context, since map[string]time.Time) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cp := b.lab.Node("cp-1")
	// The load balancer is not part of the measurement.
	c, err := cp.Command(ctx, "env", kubeconfig, "kubectl", "--server", "https://"+cp.Address().String()+":6443",
		"get", "nodes", "--watch", "-o", `jsonpath={.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}`)
	if err != nil {
		return err
	}
	out, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	for scan := bufio.NewScanner(out); !b.allReady(since) && scan.Scan(); {
		recordReady(since, scan.Text(), time.Now())
	}
	cancel()
	_ = c.Wait() // it was cancelled, or the watch ended
	return nil
}

// recordReady handles a line of the watch: a node's name and whether it is Ready.
func recordReady(since map[string]time.Time, line string, now time.Time) {
	name, status, _ := strings.Cut(line, " ")
	if status != "True" {
		delete(since, name)
		return
	}
	if _, ok := since[name]; !ok {
		since[name] = now
	}
}

func (b *builder) allReady(since map[string]time.Time) bool {
	return len(since) == len(b.joiners())+1
}
