//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// certificateKinds disturb a renewal of certificates, or come before it.
func certificateKinds() []kind {
	return []kind{
		{name: "renewal killed", weight: 8, nodes: planes, variants: []string{whileItRenews}, run: atVariant(kills("hactl"))},
		{name: "certificates expired", weight: 4, nodes: planes, variants: []string{"power off meanwhile"}, run: expired},
	}
}

// disruptRenewal runs the disruption while a node renews its certificates. Afterwards,
// the same renewal must succeed.
func (c *cluster) disruptRenewal(ctx context.Context, f fault, h disruption) error {
	if _, err := c.disruptCommand(ctx, f, h, f.Node, "certs", "renew", "all"); err != nil {
		return err
	}
	// A restart is refused while a member is dead.
	if err := c.waitOthersHealthy(ctx, ""); err != nil {
		return err
	}
	o, err := c.must(ctx, c.node(f.Node), "certs", "renew", "all")
	if err != nil {
		return err
	}
	return o.checkLeftovers(ctx, c.node(f.Node))
}

// shortLife is how long the certificates live that expire.
const shortLife = 15 * time.Second

// expired lets all certificates of a control plane expire while it has no power.
func expired(ctx context.Context, c *cluster, f fault) error {
	const configuration, short = "/root/cluster.yaml", "/root/short.yaml"
	n := c.node(f.Node)
	// Without a kubelet, a renewal changes only files.
	script := fmt.Sprintf(`set -e
env %s kubectl -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}' > %s
sed 's/^certificateValidityPeriod: .*/certificateValidityPeriod: %s/' %s > %s
systemctl stop kubelet`, kubeconfig, configuration, shortLife, configuration, short)
	if _, err := n.Run(ctx, "sh", "-c", script); err != nil {
		return err
	}
	if _, err := c.must(ctx, n, "certs", "renew", "all", "--config", short); err != nil {
		return err
	}
	if err := n.PowerOff(ctx); err != nil {
		return err
	}
	sleep(ctx, shortLife)
	if err := errors.Join(n.Boot(ctx), c.lab.PodNetwork(ctx, podCIDR)); err != nil {
		return err
	}
	c.faultEnded()
	_, err := c.must(ctx, n, "certs", "renew", "all", "--config", configuration)
	return err
}
