//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// bareKinds need a lab whose machines get their software from hactl.
func bareKinds() []kind {
	return []kind{
		{name: "preparation killed", nodes: members, run: duringPreparation(kills("hactl"))},
		{name: "power-off during a preparation", nodes: members, run: duringPreparation(powerOff)},
		{name: "orchestrator killed", nodes: members, run: killOrchestrator},
	}
}

func (c *cluster) prepareArgs(name string) []string {
	return []string{"node", "prepare", "--role", map[nodes.Role]string{
		nodes.ControlPlane: "control-plane", nodes.Worker: "worker", nodes.LoadBalancer: "load-balancer",
	}[c.node(name).Role()], "--kubernetes-version", c.version}
}

// installSoftware gives the machines of a bare lab what those of other labs have from the start.
func (c *cluster) installSoftware(ctx context.Context) error {
	if c.lab.MirrorEnv() == nil {
		return nil
	}
	err := forEach(append([]string{balancer}, members...), func(name string) error {
		_, err := c.must(ctx, c.node(name), c.prepareArgs(name)...)
		return err
	})
	if err != nil {
		return err
	}
	install := []string{"lb", "install", "haproxy", "--endpoint", c.lab.Endpoint()}
	for _, name := range planes {
		install = append(install, "--server", name+"="+c.node(name).Address().String()+":6443")
	}
	_, err = c.must(ctx, c.node(balancer), install...)
	return err
}

// duringPreparation reinstalls a machine, and interrupts its preparation. Afterwards, the same
// command and the join must succeed.
func duringPreparation(h disruption) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		n := c.node(f.Node)
		if err := c.leave(ctx, f.Node); err != nil {
			return err
		}
		if n.Role() == nodes.Worker { // it cannot delete its Node, which keeps the name for the old identity
			if _, err := c.must(ctx, c.node(planes[0]), "node", "remove", f.Node); err != nil {
				return err
			}
		}
		if err := n.Wipe(ctx); err != nil {
			return err
		}
		if err := n.CopyTo(ctx, c.hactl, "/usr/local/bin/hactl", 0o755); err != nil {
			return err
		}
		if _, err := c.disruptCommand(ctx, f, h, f.Node, c.prepareArgs(f.Node)...); err != nil {
			return err
		}
		if _, err := c.must(ctx, n, c.prepareArgs(f.Node)...); err != nil {
			return err
		}
		if err := errors.Join(c.equip(ctx), c.giveKey(ctx)); err != nil {
			return err
		}
		return c.rejoin(ctx, f.Node)
	}
}

// killOrchestrator lets hactl cluster remove a node and add it again, and kills both runs.
func killOrchestrator(ctx context.Context, c *cluster, f fault) (err error) {
	operator, err := laptop.Add(ctx, c.lab, c.hactl)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.lab.RemoveNode(ctx, laptop.Name)) }()
	o, err := c.must(ctx, operator, "cluster", "import", c.node(planes[0]).Address().String())
	if err != nil {
		return err
	}
	var imported struct{ Config string }
	if err := json.Unmarshal(o.result, &imported); err != nil {
		return err
	}
	whole, entry := laptop.Localize(c.lab, imported.Config), "  name: "+f.Node+"\n"
	if !strings.Contains(whole, entry) {
		return errors.New("the imported file does not list " + f.Node + ":\n" + whole)
	}
	const file = "/root/cluster.yaml"
	apply, onLaptop := []string{"cluster", "apply", "--config", file, "--yes"}, f
	onLaptop.Node = laptop.Name
	for _, text := range []string{strings.Replace(whole, entry, entry+"  absent: true\n", 1), whole} {
		if err := operator.WriteFile(ctx, file, []byte(text), 0o600); err != nil {
			return err
		}
		if _, err := c.disruptCommand(ctx, onLaptop, kills("hactl"), laptop.Name, apply...); err != nil {
			return err
		}
		if _, err := c.must(ctx, operator, apply...); err != nil {
			return err
		}
		if err := c.lab.PodNetwork(ctx, podCIDR); err != nil {
			return err
		}
	}
	return c.renewJoinCommands(ctx)
}
