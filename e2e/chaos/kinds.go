//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// kind is a kind of fault.
type kind struct {
	name     string
	weight   int  // frequency, relative to the other kinds
	first    bool // it happens during init, so it needs nodes without a cluster
	nodes    []string
	variants []string
	// The fault lasts for a time between these two.
	least, most time.Duration
	// run starts and ends the fault, and then does what an operator would do:
	// at most, run the same commands again. It calls faultEnded when the fault
	// is over.
	run func(context.Context, *cluster, fault) error
}

// The variants say what else happens during the fault. At rest, only the load
// is running.
const (
	atRest            = "at rest"
	whileItJoins      = "while it joins"
	whileItIsReset    = "while it is reset"
	whileAnotherJoins = "while another joins"
	whileItRenews     = "while it renews certificates"
)

// maxGap is the longest allowed time without an acknowledged write while two
// voting members and the load balancer are up.
const maxGap = 10 * time.Second

// gapLimit returns how long the cluster may acknowledge no write because of a
// fault. Zero means no limit: the API cannot be reached without the only load
// balancer, while a member joins, the other two cannot lose one, and an outage stops
// all writes.
func gapLimit(f fault) time.Duration {
	if f.Node == balancer || f.Variant == whileAnotherJoins || slices.Contains([]string{noEndpoint, allOff, quorumLost, etcdFull, restoredAnew}, f.Kind) {
		return 0
	}
	return maxGap
}

// kinds returns all kinds of faults.
func kinds() []kind {
	return slices.Concat(processKinds(), machineKinds(), networkKinds(), commandKinds(), certificateKinds(), agentKinds(), repairKinds(), outageKinds(), firstKinds())
}

func processKinds() []kind {
	often := []string{atRest, atRest, atRest, whileAnotherJoins}
	return []kind{
		{name: "etcd killed", weight: 14, nodes: planes, variants: often, run: atVariant(kills("etcd"))},
		{name: "kube-apiserver killed", weight: 14, nodes: planes, variants: often, run: atVariant(kills("kube-apiserver"))},
		{name: "kubelet killed", weight: 8, nodes: members, variants: often, run: atVariant(kills("kubelet"))},
		{name: "containerd killed", weight: 8, nodes: members, variants: often, run: atVariant(kills("containerd"))},
		{name: "load balancer killed", weight: 10, nodes: []string{balancer}, variants: []string{atRest}, run: atVariant(kills("haproxy"))},
	}
}

func machineKinds() []kind {
	return []kind{
		{
			name: "power-off", weight: 14, nodes: members, least: 0, most: 4 * time.Second, run: atVariant(powerOff),
			variants: []string{atRest, atRest, atRest, whileItJoins, whileItIsReset, whileAnotherJoins, whileItRenews},
		},
		{name: "load balancer off", weight: 4, nodes: []string{balancer}, variants: []string{atRest}, most: 3 * time.Second, run: atVariant(powerOff)},
	}
}

func networkKinds() []kind {
	variants := []string{atRest, atRest, atRest, atRest, whileItJoins, whileItIsReset}
	list := []kind{ // the times and variants are the same for all
		{name: "cut off", weight: 10, nodes: members, run: atVariant(cutOff)},
		{name: "cut off from its peers", weight: 8, nodes: planes, run: atVariant(filtered(fromPeers))},
		{name: "cut off from the load balancer", weight: 8, nodes: members, run: atVariant(filtered(fromBalancer))},
		{name: "nothing arrives", weight: 6, nodes: members, run: atVariant(filtered(incoming))},
		{name: "nothing leaves", weight: 6, nodes: members, run: atVariant(filtered(outgoing))},
		{name: "half of all packets lost", weight: 8, nodes: members, run: atVariant(filtered(lossy))},
		{name: "100 ms of delay", weight: 8, nodes: members, run: atVariant(delayed(100 * time.Millisecond))},
	}
	for i := range list {
		list[i].variants, list[i].least, list[i].most = variants, 2*time.Second, 7*time.Second
	}
	return list
}

func commandKinds() []kind {
	return []kind{
		{name: "join killed", weight: 14, nodes: members, variants: []string{whileItJoins}, run: atVariant(kills("hactl"))},
		{name: "reset killed", weight: 12, nodes: members, variants: []string{whileItIsReset}, run: atVariant(kills("hactl"))},
		{
			name: "disk full", weight: 6, nodes: planes, least: 5 * time.Second, most: 12 * time.Second, run: diskFull,
			variants: []string{"/etc/kubernetes", "/var/lib/etcd"},
		},
		{
			name: "read-only file system", weight: 6, nodes: planes, least: 3 * time.Second, most: 10 * time.Second, run: readOnly,
			variants: []string{"/etc/kubernetes", "/var/lib/etcd", "/var/lib/kubelet"},
		},
		{name: "certificates Secret deleted", weight: 5, nodes: planes, variants: []string{"before the join", "during the join"}, run: secret(deleteSecret)},
		{name: "certificates Secret altered", weight: 5, nodes: planes, variants: []string{"before the join", "during the join"}, run: secret(alterSecret)},
		{name: clockKind, weight: 4, nodes: members, variants: slices.Sorted(maps.Keys(offsets)), run: wrongClock},
		{name: "two operators", weight: 8, nodes: planes, variants: []string{twoJoins, joinAndReset, joinHereResetThere, twoResets}, run: operators},
	}
}

func firstKinds() []kind {
	first := planes[:1]
	return []kind{
		{name: "init killed", weight: 4, first: true, nodes: first, run: duringInit(kills("hactl"))},
		{name: "power-off during init", weight: 2, first: true, nodes: first, most: 3 * time.Second, run: duringInit(powerOff)},
		{name: "etcd killed during init", weight: 1, first: true, nodes: first, run: duringInit(kills("etcd"))},
		{name: "kube-apiserver killed during init", weight: 1, first: true, nodes: first, run: duringInit(kills("kube-apiserver"))},
	}
}

// disruption is something that can be done to a node and undone.
type disruption struct {
	what  string
	begin func(context.Context, *cluster, fault) error
	end   func(context.Context, *cluster, fault) error // nil if nothing has to be ended
	judge func(outcome) error                          // checks a command that ran at the same time
}

// atVariant runs the disruption in the way that the fault's variant says.
func atVariant(h disruption) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		switch f.Variant {
		case atRest:
			return c.disruptIdle(ctx, f, h)
		case whileItJoins:
			return errors.Join(c.leave(ctx, f.Node), c.disruptJoin(ctx, f, f.Node, h))
		case whileAnotherJoins:
			joiner := nextPlane(f.Node)
			return errors.Join(c.leave(ctx, joiner), c.disruptJoin(ctx, f, joiner, h))
		case whileItIsReset:
			if _, err := c.disruptCommand(ctx, f, h, f.Node, "reset", "--force"); err != nil {
				return err
			}
			if err := c.leave(ctx, f.Node); err != nil {
				return err
			}
			return c.rejoin(ctx, f.Node)
		case whileItRenews:
			return c.disruptRenewal(ctx, f, h)
		}
		return fmt.Errorf("%s has no variant %q", f.Kind, f.Variant)
	}
}

// disruptIdle runs the disruption while no command is running.
func (c *cluster) disruptIdle(ctx context.Context, f fault, h disruption) error {
	if err := h.begin(ctx, c, f); err != nil {
		return err
	}
	sleep(ctx, f.Held)
	return c.endDisruption(ctx, f, h)
}

// endDisruption ends the disruption.
func (c *cluster) endDisruption(ctx context.Context, f fault, h disruption) error {
	defer c.faultEnded()
	if h.end == nil {
		return nil
	}
	return h.end(ctx, c, f)
}

// disruptCommand runs a command on a node and starts the disruption at the
// fault's moment. The command may fail, but must explain why.
func (c *cluster) disruptCommand(ctx context.Context, f fault, h disruption, node string, args ...string) (outcome, error) {
	r, err := c.start(ctx, c.node(node), args...)
	if err != nil {
		return outcome{}, err
	}
	r.waitUntil(ctx, c.usual[args[0]], f.Moment)
	c.log.event(f.Node, h.what, fmt.Sprintf("%.2f s after the start of hactl %s on %s", seconds(time.Since(r.began)), args[0], node))
	err = h.begin(ctx, c, f)
	if err == nil {
		select {
		case <-r.done:
		case <-time.After(f.Held):
		}
	}
	err = errors.Join(err, c.endDisruption(ctx, f, h))
	o := c.wait(r)
	judge := h.judge
	if judge == nil || node != f.Node {
		judge = outcome.explained
	}
	return o, errors.Join(err, judge(o))
}

// disruptJoin runs the disruption while a node joins. Afterwards, the same
// join must succeed.
func (c *cluster) disruptJoin(ctx context.Context, f fault, joiner string, h disruption) error {
	if _, err := c.disruptCommand(ctx, f, h, joiner, c.joinArgs(joiner)...); err != nil {
		return err
	}
	// A join is refused while a member is dead; it does not wait for it.
	if err := c.waitOthersHealthy(ctx, joiner); err != nil {
		return err
	}
	return c.rejoin(ctx, joiner)
}

// duringInit runs the disruption while init creates a cluster. Afterwards, the
// same init must succeed.
func duringInit(h disruption) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		if err := c.prepareNodes(ctx); err != nil {
			return err
		}
		if _, err := c.disruptCommand(ctx, f, h, f.Node, c.initArgs()...); err != nil {
			return err
		}
		return c.finishInit(ctx, f.Node)
	}
}

// finishInit runs the same init again, which must succeed, and joins the other
// nodes.
func (c *cluster) finishInit(ctx context.Context, name string) error {
	o, err := c.must(ctx, c.node(name), c.initArgs()...)
	if err != nil {
		return err
	}
	return errors.Join(o.checkLeftovers(ctx, c.node(name)), c.afterInit(ctx, o), c.joinOthers(ctx))
}
