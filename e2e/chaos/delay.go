//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/e2e/internal/delay"
)

// checkDelay returns an error if a node answers a connection in less than the
// given time. It does not matter whether the connection is accepted.
func (c *cluster) checkDelay(ctx context.Context, name string, least time.Duration) error {
	began := time.Now()
	if conn, err := c.lab.Dial(ctx, "tcp", c.node(name).Address().String()+":10250"); err == nil {
		err = conn.Close()
		if err != nil {
			return err
		}
	}
	if took := time.Since(began); took < least {
		return fmt.Errorf("%s answered after %s: its packets are not delayed", name, took)
	}
	return nil
}

// delayed makes each packet that leaves a node take longer.
func delayed(by time.Duration) disruption {
	var d *delay.Line
	firewall := filtered(func(*cluster, fault) []rule {
		return []rule{append(rule{"OUTPUT", "-o", "host0"}, delay.Target()...)}
	})
	return disruption{
		what: "delay",
		begin: func(ctx context.Context, c *cluster, f fault) (err error) {
			if d, err = delay.Packets(c.node(f.Node), by); err != nil {
				return err
			}
			return errors.Join(firewall.begin(ctx, c, f), c.checkDelay(ctx, f.Node, by))
		},
		end: func(ctx context.Context, c *cluster, f fault) error {
			// Remove the rule first, so that waiting packets are still sent.
			err := firewall.end(ctx, c, f)
			sleep(ctx, 2*by)
			return errors.Join(err, d.Close())
		},
	}
}
