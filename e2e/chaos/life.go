//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// The kinds of faults in the life of a cluster.
const (
	upgradeKilled  = "upgrade killed"
	rollbackKilled = "rollback killed"
	restoredAnew   = "restored on new machines"
	yearsOff       = "clock years off"
)

// lifeKinds take minutes or need another lab, so they are not drawn at random unless --only
// names them. --slow adds each of them once.
func lifeKinds() []kind {
	list := []kind{
		{name: upgradeKilled, run: versionChange},
		{name: rollbackKilled, run: versionChange},
		{name: restoredAnew, run: restore},
		{name: yearsOff, variants: []string{"ten months ahead", "three years ahead", "a year behind"}, run: renewWithWrongClock},
	}
	for i := range list {
		list[i].nodes = planes
	}
	list = slices.Concat(list, keyKinds(), bareKinds())
	for i := range list {
		list[i].weight = 1
	}
	return list
}

// allKinds returns also those that are not drawn at random.
func allKinds() []kind { return append(kinds(), lifeKinds()...) }

// isSlow reports whether the fault is of one of lifeKinds.
func (f fault) isSlow() bool {
	return slices.ContainsFunc(lifeKinds(), func(k kind) bool { return k.name == f.Kind })
}

// versionChange takes all nodes to the next patch release or back, and kills the first command.
func versionChange(ctx context.Context, c *cluster, f fault) error {
	earlier, next := c.lab.Versions().Kubernetes, c.lab.Next().Kubernetes
	from, to := earlier, next
	if f.Kind == rollbackKilled {
		from, to = next, earlier
	}
	if c.version != from {
		if err := c.changeVersion(ctx, f.Node, from); err != nil {
			return err
		}
	}
	if _, err := c.disruptCommand(ctx, f, kills("hactl"), f.Node, "upgrade", "apply", to); err != nil {
		return err
	}
	if err := c.waitOthersHealthy(ctx, ""); err != nil { // a restart is refused while a member is dead
		return err
	}
	return c.changeVersion(ctx, f.Node, to)
}

// changeVersion upgrades all nodes, one after the other.
func (c *cluster) changeVersion(ctx context.Context, first, version string) error {
	o, err := c.must(ctx, c.node(first), "upgrade", "apply", version)
	if err != nil {
		return err
	}
	if o.took > wholeUpgrade {
		c.usual["upgrade"] = o.took
	}
	for _, name := range members {
		if name == first {
			continue
		}
		if _, err := c.must(ctx, c.node(name), "upgrade", "node"); err != nil {
			return err
		}
	}
	c.version = version
	return nil
}

// wholeUpgrade is shorter than any upgrade that has work to do.
const wholeUpgrade = 5 * time.Second

// restore loses all control planes with their disks. It restores a snapshot on an empty machine,
// and lets the others join. Nothing is written after the snapshot.
func restore(ctx context.Context, c *cluster, f fault) error {
	const snapshot, passphrase = "/root/saved.snapshot", "/root/passphrase"
	n := c.node(f.Node)
	secret := []byte("correct horse battery staple\n")
	defer c.load.pause()()
	if err := n.WriteFile(ctx, passphrase, secret, 0o600); err != nil {
		return err
	}
	if _, err := c.must(ctx, n, "etcd", "snapshot", "save", snapshot, "--passphrase-file", passphrase); err != nil {
		return err
	}
	data, err := n.ReadFile(ctx, snapshot)
	if err != nil {
		return err
	}
	err = forEach(planes, func(name string) error {
		return errors.Join(c.node(name).PowerOff(ctx), c.node(name).Wipe(ctx))
	})
	if err := errors.Join(err, c.equip(ctx)); err != nil {
		return err
	}
	c.faultEnded()
	if err := errors.Join(n.WriteFile(ctx, passphrase, secret, 0o600), n.WriteFile(ctx, snapshot, data, 0o600)); err != nil {
		return err
	}
	o, err := c.must(ctx, n, "recover", "--snapshot", snapshot, "--passphrase-file", passphrase, "--yes")
	if err != nil {
		return err
	}
	if err := errors.Join(json.Unmarshal(o.result, &c.joins), c.giveKey(ctx)); err != nil {
		return err
	}
	c.id = 0 // etcd has another
	for _, name := range planes {
		if name != f.Node {
			err = errors.Join(err, c.rejoin(ctx, name))
		}
	}
	return err
}

// renewWithWrongClock renews certificates on a control plane whose clock is far off. That must be
// refused: the other control planes would not accept what it signs.
func renewWithWrongClock(ctx context.Context, c *cluster, f fault) error {
	days := map[string]int{"ten months ahead": 300, "three years ahead": 3 * 365, "a year behind": -365}[f.Variant]
	o, err := c.withClock(ctx, c.node(f.Node), days*24*3600, "certs", "renew", "all")
	c.faultEnded()
	return errors.Join(err, o.failedWith(5, "clock"))
}

// withClock runs a hactl whose clock is off by some seconds.
func (c *cluster) withClock(ctx context.Context, n *nodes.Node, off int, args ...string) (outcome, error) {
	const program = "/usr/local/bin/hactl-clock"
	if err := n.CopyTo(ctx, c.clock, program, 0o755); err != nil {
		return outcome{}, err
	}
	r, err := c.startAs(ctx, n, []string{"env", fmt.Sprintf("%s=%d", offVariable, off), program}, args...)
	if err != nil {
		return outcome{}, err
	}
	return c.wait(r), nil
}

// lifeNames are the names for --only.
func lifeNames() string {
	var names []string
	for _, k := range lifeKinds() {
		names = append(names, k.name)
	}
	return strings.Join(names, ",")
}
