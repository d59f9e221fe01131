//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// restAfter is how long a node is left alone before its memory is read.
const restAfter = time.Minute

// oneNode is a cluster of one node that hactl has created.
type oneNode struct {
	Datastore string
	Ready     float64 // seconds from the start of init until the node was Ready
	Process   int64   // memory of the datastore at rest, in bytes
	Node      int64   // memory of all processes at rest, in bytes
}

// datastores are the compared ones, each with its process and the flags of init.
var datastores = []struct {
	name, process string
	flags         []string
}{{"SQLite", "kine", []string{"--datastore", "sqlite"}}, {"etcd", "etcd", nil}}

// measureDatastores compares clusters of one node, which have different datastores.
func measureDatastores(ctx context.Context, o options, r *record) error {
	kine, err := build.Kine(ctx, build.Options{Progress: os.Stderr})
	if err != nil {
		return err
	}
	return o.inLab(ctx, r, nodes.Options{ControlPlanes: 1}, func(b *bench) error {
		var list []oneNode
		for range min(o.pairs, o.otherPairs) {
			for _, d := range datastores {
				if err := b.prepareNodes(ctx); err != nil {
					return err
				}
				if err := b.lab.Install(ctx, kine, "/usr/local/bin/kine", 0o755); err != nil {
					return err
				}
				c, err := (&builder{lab: b.lab, tool: hactl, endpoint: b.lab.Endpoint(), flags: d.flags}).build(ctx, serial)
				if err != nil {
					return err
				}
				one := oneNode{Datastore: d.name, Ready: c.Ready}
				if one.Process, one.Node, err = memoryAtRest(ctx, b.lab.Node("cp-1"), d.process); err != nil {
					return err
				}
				o.say("  %s: Ready after %.1f s; memory at rest: %d MB, all processes %d MB", d.name, one.Ready, one.Process/1e6, one.Node/1e6)
				list = append(list, one)
			}
		}
		r.Datastores, r.DatastoresBuild = list, r.build
		return nil
	})
}

// memoryAtRest waits until the node has nothing to do, and returns the memory of one
// process and of all. Pages that several processes share count once.
func memoryAtRest(ctx context.Context, n *nodes.Node, process string) (one, all int64, err error) {
	if _, err := n.Run(ctx, "env", kubeconfig, "kubectl", "rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=3m"); err != nil {
		return 0, 0, err
	}
	if err := rest(ctx, restAfter); err != nil {
		return 0, 0, err
	}
	if one, _, err = usage(ctx, n, process); err != nil {
		return 0, 0, err
	}
	r, err := n.Run(ctx, "sh", "-c", `cat /proc/[0-9]*/smaps_rollup 2>/dev/null | awk '/^Pss:/ { sum += $2 } END { print sum }'`)
	if err != nil {
		return 0, 0, err
	}
	kilobytes, err := strconv.ParseInt(strings.TrimSpace(string(r.Stdout)), 10, 64)
	return one, kilobytes << 10, err
}

// rest measures nothing for a while.
func rest(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// usage returns the memory of the oldest process of a name, in bytes, and the CPU time
// that it has used, in seconds.
func usage(ctx context.Context, n *nodes.Node, name string) (memory int64, cpu float64, err error) {
	r, err := n.Run(ctx, "sh", "-ec", `cd "/proc/$(pgrep -xo "$1")"; cat status stat`, "sh", name)
	if err != nil {
		return 0, 0, err
	}
	cpu, err = meter.ParseProcessorTime(string(r.Stdout))
	return meter.StatusBytes(r.Stdout, "VmRSS:"), cpu, err
}

// writeDatastores writes the section about clusters of one node.
func (r record) writeDatastores(b *strings.Builder) {
	if len(r.Datastores) == 0 {
		return
	}
	fmt.Fprintf(b, "\n### SQLite and etcd\n\nhactl %s; one node; runs of each: %d. Memory is read %.0f s after all pods are ready.\n\n", r.DatastoresBuild, len(r.Datastores)/len(datastores), restAfter.Seconds())
	fmt.Fprintf(b, "| | SQLite | etcd |\n|---|--:|--:|\n")
	for _, line := range []struct {
		name, unit string
		of         func(oneNode) float64
	}{
		{"init until Ready", "s", func(one oneNode) float64 { return one.Ready }},
		{"memory of the datastore's process", "MB", func(one oneNode) float64 { return float64(one.Process) / 1e6 }},
		{"memory of all processes on the node", "MB", func(one oneNode) float64 { return float64(one.Node) / 1e6 }},
	} {
		fmt.Fprintf(b, "| %s |", line.name)
		for _, d := range datastores {
			var values []float64
			for _, one := range r.Datastores {
				if one.Datastore == d.name {
					values = append(values, line.of(one))
				}
			}
			fmt.Fprintf(b, " %s %s |", number(spreadOf(values).Median), line.unit)
		}
		fmt.Fprintln(b)
	}
}
