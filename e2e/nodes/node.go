//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"
)

// errOff means that the node is off.
var errOff = errors.New("the node is off")

// Node is one machine of a lab. Its name and address never change.
type Node struct {
	lab     *Lab
	name    string
	role    Role
	address netip.Addr
}

func (l *Lab) newNode(name string) (*Node, error) {
	role, number, err := parseName(name)
	if err != nil {
		return nil, err
	}
	ip, err := address(role, number)
	return &Node{lab: l, name: name, role: role, address: ip}, err
}

// Name returns the node's host name, such as cp-1.
func (n *Node) Name() string { return n.name }

// Role returns the node's role.
func (n *Node) Role() Role { return n.role }

// Address returns the node's IP address in the lab's network.
func (n *Node) Address() netip.Addr { return n.address }

// Address6 returns the node's IPv6 address, which it has once PodNetwork was called
// with an IPv6 range.
func (n *Node) Address6() netip.Addr { return address6(n.address) }

// dir returns a path in the directory with the node's disk and state.
func (n *Node) dir(elements ...string) string {
	return filepath.Join(append([]string{stateDir(n.lab.name), "nodes", n.name}, elements...)...)
}

// running is the recorded state of a started node.
type running struct {
	Power process // runs systemd-nspawn and exits with the node
	Init  process // the node's process 1
}

// load returns errOff if the node is off.
func (n *Node) load() (running, error) {
	var r running
	err := readJSON(n.dir("running.json"), &r)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !r.Power.alive()) {
		return r, fmt.Errorf("%s: %w", n.name, errOff)
	}
	if err != nil || r.Init.alive() {
		return r, err
	}
	// A node that rebooted has a new process 1.
	r.Init, err = r.Power.container()
	if err != nil {
		return r, fmt.Errorf("%s: %w: %w", n.name, errOff, err)
	}
	return r, writeJSON(n.dir("running.json"), r)
}

// Running reports whether the node is on. It may be paused or cut off.
func (n *Node) Running() bool {
	_, err := n.load()
	return err == nil
}

// PowerOff cuts the node's power: all processes end at once, and data that was not
// written to the disk is lost. It is not an error if the node is off.
func (n *Node) PowerOff(ctx context.Context) error {
	r, err := n.load()
	if err != nil && !errors.Is(err, errOff) {
		return err
	}
	if err := r.Init.kill(killSignal); err != nil {
		return err
	}
	// On cgroup v1, a paused process does not end before it is resumed.
	if err := n.lab.groups.thaw(n.lab.name, n.name); err != nil {
		return err
	}
	if err := r.Power.gone(ctx, 10*time.Second); err != nil {
		if err := errors.Join(r.Power.kill(killSignal), r.Power.gone(ctx, 10*time.Second)); err != nil {
			return err
		}
	}
	return n.cleanUp(ctx)
}

// Shutdown stops the node cleanly, as "systemctl poweroff" does.
func (n *Node) Shutdown(ctx context.Context) error {
	r, err := n.load()
	if errors.Is(err, errOff) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := r.Init.kill(powerOffSignal); err != nil {
		return err
	}
	if err := r.Power.gone(ctx, 2*time.Minute); err != nil {
		return err
	}
	return n.cleanUp(ctx)
}

// cleanUp removes the node's control groups and state after it went off.
func (n *Node) cleanUp(ctx context.Context) error {
	if err := os.RemoveAll(n.dir("running.json")); err != nil {
		return err
	}
	return n.lab.groups.remove(ctx, n.lab.name, n.name)
}

// Pause suspends every process of the node, like a suspended virtual machine. Its
// address still answers pings, because the kernel is shared.
func (n *Node) Pause() error {
	if _, err := n.load(); err != nil {
		return err
	}
	return n.lab.groups.freeze(n.lab.name, n.name)
}

// Resume resumes a paused node.
func (n *Node) Resume() error {
	if _, err := n.load(); err != nil {
		return err
	}
	return n.lab.groups.thaw(n.lab.name, n.name)
}

// CutOff disconnects the node's network. Run and the file methods still work, because
// they do not use the network.
func (n *Node) CutOff(ctx context.Context) error {
	return n.lab.onNetwork(ctx, "ip", "link", "set", n.cable(), "down")
}

// Reconnect connects the node's network again.
func (n *Node) Reconnect(ctx context.Context) error {
	return n.lab.onNetwork(ctx, "ip", "link", "set", n.cable(), "up")
}

// LimitLink limits what the node receives to that many Mbit/s, until it is powered off.
func (n *Node) LimitLink(ctx context.Context, megabits int) error {
	rate := fmt.Sprint(megabits, "mbit")
	return n.lab.onNetwork(ctx, "tc", "qdisc", "replace", "dev", n.cable(), "root", "tbf", "rate", rate, "burst", "256k", "latency", "50ms")
}

// cable returns the name of the lab's end of the node's network link. systemd-nspawn
// chooses it; names of network interfaces have at most 15 characters.
func (n *Node) cable() string {
	name := "vb-" + n.name
	return name[:min(len(name), 15)]
}

// Wipe powers the node off, empties its disk and boots it with the same name and
// address. The pod network must be set up again.
func (n *Node) Wipe(ctx context.Context) error {
	if err := errors.Join(n.PowerOff(ctx), n.erase(ctx)); err != nil {
		return err
	}
	return errors.Join(n.format(ctx), n.Boot(ctx))
}
