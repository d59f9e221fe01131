//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// The variants say how a change of keys ends.
const (
	finished   = "finished"
	rolledBack = "rolled back"
)

// keyKinds interrupt a change of keys each time that it is one node's turn.
func keyKinds() []kind {
	ends := []string{finished, rolledBack}
	return []kind{
		{name: "CA rotation killed", nodes: members, variants: ends, run: rotateCA(kills("hactl"))},
		{name: "power-off during a CA rotation", nodes: members, variants: ends, run: rotateCA(powerOff)},
		{name: "encryption change killed", nodes: planes, run: changeEncryption(kills("hactl"))},
		{name: "power-off during an encryption change", nodes: planes, run: changeEncryption(powerOff)},
	}
}

// progress is the part of a result that says how a change of keys goes on.
type progress struct {
	Rotation         nodeinfo.Rotation
	Outcome, KeyFile string
}

// maxTurns is more than any change of keys needs, up to the point where it waits for the user.
const maxTurns = 20

// takeTurn runs a command of a change of keys. On the fault's node, it is interrupted first.
func (c *cluster) takeTurn(ctx context.Context, f fault, h disruption, name string, args ...string) (p progress, err error) {
	if name == f.Node {
		o, err := c.disruptCommand(ctx, f, h, name, args...)
		if err = errors.Join(err, c.waitOthersHealthy(ctx, "")); err != nil {
			return p, err
		}
		if o.result != nil { // it had ended
			return p, json.Unmarshal(o.result, &p)
		}
	}
	o, err := c.must(ctx, c.node(name), args...)
	if err != nil {
		return p, err
	}
	return p, errors.Join(json.Unmarshal(o.result, &p), o.checkLeftovers(ctx, c.node(name)))
}

// rotateCA replaces all CAs and the service account key, or goes back when the new ones sign.
func rotateCA(h disruption) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		if _, err := c.followRotation(ctx, f, h, "all"); err != nil {
			return err
		}
		last, want, distrusted := []string{"--finish"}, "finished", c.client
		renewed, err := newClient(ctx, c.lab, c.node(planes[0]))
		if err != nil {
			return err
		}
		if f.Variant == rolledBack {
			last, want, distrusted = []string{"--rollback"}, "rolled-back", renewed
		} else {
			c.useClient(renewed)
		}
		p, err := c.followRotation(ctx, f, h, last...)
		if err != nil {
			return err
		}
		if p.Outcome != want {
			return fmt.Errorf("the outcome of the rotation is %q, want %q", p.Outcome, want)
		}
		return errors.Join(c.checkRefused(ctx, distrusted), c.renewJoinCommands(ctx))
	}
}

// followRotation runs hactl certs rotate-ca on the first control plane, and then wherever that says.
func (c *cluster) followRotation(ctx context.Context, f fault, h disruption, flags ...string) (p progress, err error) {
	first := c.node(planes[0])
	name, args := first.Name(), append([]string{"certs", "rotate-ca"}, flags...)
	for range maxTurns {
		if p, err = c.takeTurn(ctx, f, h, name, args...); err != nil {
			return p, err
		}
		o, err := c.must(ctx, first, "certs", "rotate-ca", "--status")
		if err != nil {
			return p, err
		}
		p = progress{}
		if err := json.Unmarshal(o.result, &p); err != nil || len(p.Rotation.Next) == 0 {
			return p, err
		}
		name, args = p.Rotation.Next[0], p.Rotation.Command
		if p.KeyFile != "" && name != first.Name() && slices.Contains(planes, name) {
			key, err := first.ReadFile(ctx, p.KeyFile)
			if err == nil {
				err = c.node(name).WriteFile(ctx, p.KeyFile, key, 0o600)
			}
			if err != nil {
				return p, err
			}
		}
	}
	return p, fmt.Errorf("the rotation makes no progress: %+v", p.Rotation)
}

// changeEncryption enables encryption at rest, or rotates its key.
func changeEncryption(h disruption) func(context.Context, *cluster, fault) error {
	return func(ctx context.Context, c *cluster, f fault) error {
		name, args := f.Node, []string{"encryption", "rotate"}
		if !c.encrypted {
			args[1] = "enable"
			if err := c.plantSecret(ctx); err != nil {
				return err
			}
		}
		for range maxTurns {
			p, err := c.takeTurn(ctx, f, h, name, args...)
			if err != nil {
				return err
			}
			if err := c.readSecret(ctx); err != nil {
				return err
			}
			if p.Rotation.Finished {
				c.encrypted = true
				return c.checkEncrypted(ctx)
			}
			name, args = p.Rotation.Next[0], p.Rotation.Command
		}
		return errors.New("the change of encryption makes no progress")
	}
}
