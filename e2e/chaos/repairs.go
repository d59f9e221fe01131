//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// repairKinds are damages that an operator repairs with one command, and faults during such a
// command.
func repairKinds() []kind {
	list := []kind{
		{name: "etcd data damaged", weight: 4, run: damagedData},
		{name: "member replacement killed", weight: 4, run: duringRepair(func(f fault) []string {
			return []string{"etcd", "member", "replace", f.Node, "--force"}
		})},
		{name: "defragmentation killed", weight: 4, run: duringRepair(func(fault) []string { return []string{"etcd", "defrag"} })},
		{name: "configuration change killed", weight: 4, run: changedSettings},
		{name: "Node deleted", weight: 4, run: deletedNode},
	}
	for i := range list {
		list[i].nodes = planes
	}
	return list
}

// damagedData overwrites the beginning of a member's database.
func damagedData(ctx context.Context, c *cluster, f fault) error {
	n := c.node(f.Node)
	const damage = "dd if=/dev/urandom of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc; pkill -9 -x etcd; true"
	if _, err := n.Run(ctx, "sh", "-c", damage); err != nil {
		return err
	}
	c.faultEnded()
	_, err := c.must(ctx, n, "etcd", "member", "replace", f.Node)
	return err
}

// duringRepair kills a command. Afterwards, the same command must succeed.
func duringRepair(args func(fault) []string) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		if _, err := c.disruptCommand(ctx, f, kills("hactl"), f.Node, args(f)...); err != nil {
			return err
		}
		if err := c.waitOthersHealthy(ctx, f.Node); err != nil {
			return err
		}
		_, err := c.must(ctx, c.node(f.Node), args(f)...)
		return err
	}
}

// changedSettings changes a flag of all schedulers, and kills the first command that does so.
func changedSettings(ctx context.Context, c *cluster, f fault) error {
	const file = "/root/changed.yaml"
	script := fmt.Sprintf(`set -e
env %s kubectl -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}' > %s
sed -i '/^scheduler:/,/^[^ ]/{/^ /d}; s/^scheduler:.*/scheduler:\n  extraArgs:\n  - name: kube-api-qps\n    value: "%d"/' %s`,
		kubeconfig, file, 50+f.Number, file)
	if _, err := c.node(f.Node).Run(ctx, "sh", "-c", script); err != nil {
		return err
	}
	err := duringRepair(func(fault) []string { return []string{"apply", "--config", file} })(ctx, c, f)
	for _, name := range members {
		if name != f.Node && err == nil {
			_, err = c.must(ctx, c.node(name), "node", "refresh")
		}
	}
	return err
}

// deletedNode deletes the Node object. The kubelet registers it again when the same init or join
// runs. Init refuses a node whose manifests an earlier repair has changed, and names the phases
// to run instead.
func deletedNode(ctx context.Context, c *cluster, f fault) error {
	n := c.node(f.Node)
	if _, err := n.Run(ctx, "env", kubeconfig, "kubectl", "delete", "node", f.Node, "--timeout=10s"); err != nil {
		return err
	}
	c.faultEnded()
	o, err := c.run(ctx, n, c.joinArgs(f.Node)...)
	if err != nil || o.failedWith(5, "hactl init made it") != nil {
		return errors.Join(err, o.err())
	}
	if o, err = c.run(ctx, n, c.initArgs()...); err != nil {
		return err
	}
	if o.failedWith(5, "hactl init phase mark-control-plane && hactl init phase register-identity") == nil {
		if _, err = c.must(ctx, n, "init", "phase", "mark-control-plane"); err == nil {
			_, err = c.must(ctx, n, "init", "phase", "register-identity")
		}
		return err
	}
	if err := o.err(); err != nil {
		return err
	}
	// It has uploaded the certificates again, with another key.
	return errors.Join(json.Unmarshal(o.result, &c.joins), c.giveKey(ctx))
}
