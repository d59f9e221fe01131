//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// The worker's local balancer, and its list of API servers.
const (
	agentUnit = "hactl-lb-agent.service"
	agentList = "/var/lib/hactl/lb-agent/servers.json"
)

// noEndpoint is the kind that turns the only load balancer off, through which the load writes.
const noEndpoint = "local balancer killed without an endpoint"

// damages are the contents that a list can have after a disk error or a mistake.
var damages = map[string]string{
	"empty":             "",
	"cut off":           `{"servers":[{"address":"10.`,
	"without servers":   `{"servers":[]}`,
	"of dead addresses": `{"servers":[{"address":"10.255.0.1:6443"},{"address":"10.255.0.2:6443"}]}`,
}

// agentKinds disturb what lets a worker reach the API servers without a load balancer. Its
// kubelet must report to the cluster during the fault.
func agentKinds() []kind {
	return []kind{
		{name: "local balancer killed", weight: 4, nodes: workers, variants: []string{atRest}, most: 2 * time.Second, run: withAgent(killAgent, nil)},
		{name: noEndpoint, weight: 4, nodes: workers, variants: []string{atRest}, most: 4 * time.Second, run: withAgent(
			func(ctx context.Context, c *cluster, f fault) error {
				if err := c.node(balancer).PowerOff(ctx); err != nil {
					return err
				}
				return killAgent(ctx, c, f)
			},
			func(ctx context.Context, c *cluster) error { return c.node(balancer).Boot(ctx) })},
		{name: "list of API servers damaged", weight: 4, nodes: workers, variants: slices.Sorted(maps.Keys(damages)), run: withAgent(
			func(ctx context.Context, c *cluster, f fault) error {
				n := c.node(f.Node)
				if _, err := n.Run(ctx, "systemctl", "stop", agentUnit); err != nil {
					return err
				}
				if err := n.WriteFile(ctx, agentList, []byte(damages[f.Variant]), 0o644); err != nil {
					return err
				}
				_, err := n.Run(ctx, "systemctl", "start", agentUnit)
				return err
			}, nil)},
		{name: "API server off for the local balancer", weight: 4, nodes: workers, variants: planes, most: 4 * time.Second, run: func(ctx context.Context, c *cluster, f fault) error {
			off := c.node(f.Variant)
			return withAgent(
				func(ctx context.Context, _ *cluster, _ fault) error { return off.PowerOff(ctx) },
				func(ctx context.Context, c *cluster) error {
					if err := off.Boot(ctx); err != nil {
						return err
					}
					return c.lab.PodNetwork(ctx, podCIDR)
				})(ctx, c, f)
		}},
	}
}

func killAgent(ctx context.Context, c *cluster, f fault) error {
	_, err := c.node(f.Node).Run(ctx, "systemctl", "kill", "--signal=KILL", agentUnit)
	return err
}

// withAgent lets the worker use a local balancer, begins the fault, and checks that the kubelet
// reports to the cluster before the fault ends.
func withAgent(begin func(context.Context, *cluster, fault) error, end func(context.Context, *cluster) error) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		n := c.node(f.Node)
		if _, err := c.must(ctx, n, "lb", "agent", "install"); err != nil {
			return err
		}
		began := time.Now()
		err := begin(ctx, c, f)
		if err == nil {
			sleep(ctx, f.Held)
			err = c.reports(ctx, n, began)
		}
		if end != nil {
			if ended := end(ctx, c); err == nil {
				err = ended
			}
		}
		c.faultEnded()
		return err
	}
}

// reports waits until the kubelet of a node has renewed its Lease after a time.
func (c *cluster) reports(ctx context.Context, n *nodes.Node, since time.Time) error {
	type lease struct{ Spec struct{ RenewTime time.Time } }
	return waitFor(ctx, time.Minute, "the kubelet on "+n.Name()+" reports to the cluster", func(ctx context.Context) error {
		var last error
		for _, name := range planes {
			l, err := get[lease](ctx, c.client, c.node(name).Address().String()+":6443", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/"+n.Name())
			if err == nil && l.Spec.RenewTime.After(since) {
				return nil
			}
			if last = err; err == nil {
				last = fmt.Errorf("its Lease is of %s", l.Spec.RenewTime)
			}
		}
		return last
	})
}
