//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

// The kinds of faults that stop all writes.
const (
	allOff     = "all nodes off"
	quorumLost = "two control planes lost"
	etcdFull   = "etcd full"
)

func outageKinds() []kind {
	list := []kind{
		{name: allOff, weight: 4, most: 4 * time.Second, run: atVariant(powerCut)},
		{name: quorumLost, weight: 3, run: loseQuorum},
		{name: etcdFull, weight: 3, most: 4 * time.Second, run: fillEtcd},
	}
	for i := range list {
		list[i].nodes, list[i].variants = planes, []string{atRest}
	}
	return list
}

// powerCut cuts the power of all nodes but the load balancer.
var powerCut = disruption{
	what: "power cut",
	begin: func(ctx context.Context, c *cluster, _ fault) error {
		return forEach(members, func(name string) error { return c.node(name).PowerOff(ctx) })
	},
	end: func(ctx context.Context, c *cluster, _ fault) error {
		if err := forEach(members, func(name string) error { return c.node(name).Boot(ctx) }); err != nil {
			return err
		}
		return c.lab.PodNetwork(ctx, podCIDR)
	},
}

// forEach does something with all nodes at the same time.
func forEach(names []string, do func(name string) error) error {
	var running errgroup.Group
	for _, name := range names {
		running.Go(func() error { return do(name) })
	}
	return running.Wait()
}

// loseQuorum loses two control planes with their disks, recovers the cluster on the third,
// and lets two empty machines join. The first is lost some writes before the second, so
// that the third member has every acknowledged write.
func loseQuorum(ctx context.Context, c *cluster, f fault) error {
	second := nextPlane(f.Node)
	lost := []string{nextPlane(second), second}
	if err := c.node(lost[0]).PowerOff(ctx); err != nil {
		return err
	}
	if err := c.load.waitWrite(ctx, maxGap); err != nil {
		return err
	}
	if err := c.node(lost[1]).PowerOff(ctx); err != nil {
		return err
	}
	c.faultEnded()
	if _, err := c.must(ctx, c.node(f.Node), "recover", "--yes"); err != nil {
		return err
	}
	c.id = 0 // etcd has another
	if err := forEach(lost, func(name string) error { return c.node(name).Wipe(ctx) }); err != nil {
		return err
	}
	if err := errors.Join(c.equip(ctx), c.giveKey(ctx)); err != nil {
		return err
	}
	for _, name := range lost {
		if err := c.rejoin(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// smallQuota is the size in bytes from which on a member refuses writes.
const smallQuota = 16 << 20

// fillEtcd gives one member a small quota, and writes until etcd is full. The operator frees
// the space, and then takes the quota away.
func fillEtcd(ctx context.Context, c *cluster, f fault) error {
	const manifest, kept = "/etc/kubernetes/manifests/etcd.yaml", "/root/etcd.yaml"
	n := c.node(f.Node)
	smaller := fmt.Sprintf(`cp -p %[1]s %[2]s && sed 's/^\( *\)- --name=.*/&\n\1- --quota-backend-bytes=%[3]d/' %[2]s >/root/small.yaml && mv /root/small.yaml %[1]s`, manifest, kept, smallQuota)
	if _, err := n.Run(ctx, "sh", "-c", smaller); err != nil {
		return err
	}
	// The kubelet needs up to a minute for a changed manifest.
	err := waitFor(ctx, healthyLimit, "the etcd member on "+f.Node+" has a small quota", func(ctx context.Context) error {
		return c.checkQuota(ctx, n)
	})
	if err != nil {
		return err
	}
	member, err := c.client.member(n)
	if err != nil {
		return err
	}
	defer member.Close()
	for megabyte := strings.Repeat("x", 1<<20); err == nil; {
		_, err = member.Put(ctx, "/chaos", megabyte)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		return fmt.Errorf("fill etcd: %w", err)
	}
	sleep(ctx, f.Held)
	c.faultEnded()
	if _, err := c.must(ctx, n, "etcd", "alarm", "disarm"); err != nil {
		return err
	}
	_, err = n.Run(ctx, "mv", kept, manifest)
	return err
}

func (c *cluster) checkQuota(ctx context.Context, n *nodes.Node) error {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	member, err := c.client.member(n)
	if err != nil {
		return err
	}
	defer member.Close()
	s, err := member.Status(ctx, member.Endpoints()[0])
	if err == nil && s.DbSizeQuota != smallQuota {
		err = fmt.Errorf("its quota is %d", s.DbSizeQuota)
	}
	return err
}
