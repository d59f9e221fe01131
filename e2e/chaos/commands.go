//go:build linux

package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// diskFull joins a node with too little space in a directory, which is the
// fault's variant. The moment determines the space. If hactl writes to the
// directory, the join fails at once; etcd may get space in time.
func diskFull(ctx context.Context, c *cluster, f fault) error {
	n, dir := c.node(f.Node), f.Variant
	least, most := 4, 120 // kB; a complete join writes about 170 in files of one or two pages
	if dir == "/var/lib/etcd" {
		least, most = 1<<10, 60<<10 // etcd needs 64 MB for its log alone
	}
	room := least + int(f.Moment*float64(most-least))
	if err := c.leave(ctx, f.Node); err != nil {
		return err
	}
	if _, err := n.Run(ctx, "mount", "-t", "tmpfs", "-o", fmt.Sprintf("mode=700,size=%dk", room), "chaos", dir); err != nil {
		return err
	}
	c.log.event(f.Node, "disk full", fmt.Sprintf("%s has %d kB", dir, room))
	nothing := func(context.Context, *cluster, fault) error { return nil }
	h := disruption{what: "no space left", begin: nothing, end: func(ctx context.Context, _ *cluster, _ fault) error {
		_, err := n.Run(ctx, "mount", "-o", "remount,size=1g", dir)
		return err
	}}
	if dir == "/etc/kubernetes" {
		h.judge = func(o outcome) error { return errors.Join(o.failedWith(1, "no space left"), o.explained()) }
	}
	f.Moment = 0
	if err := c.disruptJoin(ctx, f, f.Node, h); err != nil {
		return err
	}
	// Return to the real disk, which survives a power-off.
	if err := c.leave(ctx, f.Node); err != nil {
		return err
	}
	if _, err := n.Run(ctx, "umount", dir); err != nil {
		return err
	}
	return c.rejoin(ctx, f.Node)
}

// busyLimit is how long a mount may be busy before it becomes read-only.
const busyLimit = 10 * time.Second

// readOnly makes a directory read-only during a join, and soon writable again.
func readOnly(ctx context.Context, c *cluster, f fault) error {
	n, dir := c.node(f.Node), f.Variant
	if err := c.leave(ctx, f.Node); err != nil {
		return err
	}
	if dir == "/etc/kubernetes" { // the others are mount points already
		if _, err := n.Run(ctx, "mount", "--bind", dir, dir); err != nil {
			return err
		}
	}
	mount := func(how string) func(context.Context, *cluster, fault) error {
		return func(ctx context.Context, _ *cluster, _ fault) error {
			// The mount is busy while a file in it is open for writing.
			return waitFor(ctx, busyLimit, dir+" is mounted "+how, func(ctx context.Context) error {
				_, err := n.Run(ctx, "mount", "-o", "remount,bind,"+how, dir)
				return err
			})
		}
	}
	h := disruption{what: dir + " is read-only", begin: mount("ro"), end: mount("rw")}
	if err := c.disruptJoin(ctx, f, f.Node, h); err != nil || dir != "/etc/kubernetes" {
		return err
	}
	_, err := n.Run(ctx, "umount", "--lazy", dir)
	return err
}

// certsSecret is the path of the uploaded certificates.
const certsSecret = "/api/v1/namespaces/kube-system/secrets/kubeadm-certs"

func deleteSecret(ctx context.Context, c *cluster, _ fault) error {
	_, err := c.client.request(ctx, http.MethodDelete, c.lab.Endpoint(), certsSecret, nil)
	return err
}

// alterSecret replaces one encrypted key with other data.
func alterSecret(ctx context.Context, c *cluster, f fault) error {
	names := []string{"ca.key", "sa.key", "etcd-ca.key", "front-proxy-ca.key"}
	name := names[int(f.Moment*float64(len(names)))]
	text := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("altered ", 200)))
	body := fmt.Appendf(nil, `{"data":{%q:%q}}`, name, text)
	_, err := c.client.request(ctx, http.MethodPatch, c.lab.Endpoint(), certsSecret, body)
	return err
}

// secret disrupts the uploaded certificates before a join or early in it. Then
// it does what the error of the join says: upload them again.
func secret(disrupt func(context.Context, *cluster, fault) error) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		if err := c.leave(ctx, f.Node); err != nil {
			return err
		}
		if err := c.joinWithoutSecret(ctx, f, disrupt); err != nil {
			return err
		}
		from := c.node(nextPlane(f.Node))
		if _, err := c.must(ctx, from, "init", "phase", "upload-certs", "--upload-certs", "--certificate-key-file", keyFile); err != nil {
			return err
		}
		c.faultEnded()
		return c.rejoin(ctx, f.Node)
	}
}

func (c *cluster) joinWithoutSecret(ctx context.Context, f fault, disrupt func(context.Context, *cluster, fault) error) error {
	if f.Variant != "before the join" {
		f.Moment /= 4 // later, the Secret is not needed
		_, err := c.disruptCommand(ctx, f, disruption{what: f.Kind, begin: disrupt, judge: forCertificates}, f.Node, c.joinArgs(f.Node)...)
		return err
	}
	if err := disrupt(ctx, c, f); err != nil {
		return err
	}
	o, err := c.run(ctx, c.node(f.Node), c.joinArgs(f.Node)...)
	if err == nil && o.code == 0 {
		err = errors.New("the join succeeded without the certificates")
	}
	return errors.Join(err, forCertificates(o))
}

// forCertificates checks that a failed join says how to upload them.
func forCertificates(o outcome) error {
	if o.code == 0 {
		return nil
	}
	return o.failedWith(o.code, "upload-certs")
}

// The variants of two operators.
const (
	twoJoins           = "two joins of one node"
	joinAndReset       = "join and reset of one node"
	joinHereResetThere = "join of one, reset of another"
	twoResets          = "resets of two nodes"
)

// operation is the command of one of two operators.
type operation struct {
	node string
	args []string
}

// operations returns the commands of a variant.
func (c *cluster) operations(f fault) (one, two operation) {
	join, reset := operation{f.Node, c.joinArgs(f.Node)}, operation{f.Node, []string{"reset", "--force"}}
	there := operation{nextPlane(f.Node), reset.args}
	switch f.Variant {
	case twoJoins:
		return join, join
	case joinHereResetThere:
		return join, there
	case twoResets:
		return reset, there
	}
	return join, reset
}

// operators runs the commands of two operators at the same time. One of them
// may be refused. Afterwards, both commands must succeed when they are run
// again.
func operators(ctx context.Context, c *cluster, f fault) error {
	one, two := c.operations(f)
	if one.args[0] == "join" {
		if err := c.leave(ctx, one.node); err != nil {
			return err
		}
	}
	a, err := c.start(ctx, c.node(one.node), one.args...)
	if err != nil {
		return err
	}
	busy := a.waitUntil(ctx, c.usual[one.args[0]], f.Moment*0.9)
	b, err := c.start(ctx, c.node(two.node), two.args...)
	if err != nil {
		return err
	}
	first, second := c.wait(a), c.wait(b)
	c.faultEnded()
	if err := errors.Join(first.explained(), second.explained()); err != nil {
		return err
	}
	if busy && one.node == two.node && first.code == 0 && second.code == 0 && second.ended.Before(first.ended) {
		return fmt.Errorf("hactl %s and hactl %s changed %s at the same time", first.name, second.name, one.node)
	}
	return c.runAgain(ctx, one, two)
}

// runAgain runs both commands again, resets first, and then joins every node
// that was reset.
func (c *cluster) runAgain(ctx context.Context, one, two operation) error {
	if one.node == two.node {
		return c.rejoin(ctx, one.node)
	}
	for _, o := range []operation{one, two} {
		if o.args[0] != "reset" {
			continue
		}
		if err := c.leave(ctx, o.node); err != nil {
			return err
		}
	}
	return errors.Join(c.rejoin(ctx, two.node), c.rejoin(ctx, one.node))
}
