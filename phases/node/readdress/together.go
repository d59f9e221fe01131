package readdress

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// together reports whether this machine follows the moves of a whole cluster.
func (t *Task) together() bool { return len(t.Change.Moves) > 0 }

// determineTogether is determine for those moves. Serves says that the machine has etcd or an API server.
func (t *Task) determineTogether(ctx context.Context, c Change, serves bool) error {
	if len(t.Moves) > 0 {
		c.Moves = t.Moves
	}
	err := nodeinfo.CheckMoves(c.Moves)
	if err != nil {
		return faults.CodeUnsafe.Fault("these moves cannot be made", err, "choose addresses that the cluster has not used")
	}
	if !t.has(t.To) {
		return faults.CodeUsage.Fault("this machine does not have the address "+t.To.String(), nil, "name its own; see: ip address")
	}
	c.Old, c.New = nil, t.To
	for _, m := range c.Moves {
		if m.New == t.To && m.Host != "" {
			c.Old = append(c.Old, m.Old)
		}
	}
	c.ControlPlane = serves && len(c.Old) > 0
	t.Change = c
	if !c.Restarted && c.ControlPlane && len(t.bridges()) > 0 {
		flags, err := t.memberFlags(ctx)
		if err != nil {
			return err
		}
		// A member that has finished has the new address, and no record.
		t.Change.Bridged = c.Bridged || flags != nil && c.outdates(t.knownPeer(ctx, flags).String())
	}
	return nil
}

// knownPeer returns the address at which the other members know this machine's.
func (t *Task) knownPeer(ctx context.Context, flags membership.Flags) netip.Addr {
	url, _, _ := strings.Cut(flags("initial-advertise-peer-urls"), ",")
	named, _ := netip.ParseAddr(etcd.HostOf(url)) // a name does not move
	return t.knownAs(ctx, named)
}

// cloneLimit is how long a machine at the old address has to answer.
const cloneLimit = 2 * time.Second

// checkNoClone refuses a copy of a machine that still runs. By its files, it looks as if it had moved.
func (t *Task) checkNoClone(ctx context.Context) error {
	if !t.together() || t.Change.Backup != "" { // once the change has begun, there is no way back
		return nil
	}
	port := uint16(cmp.Or(t.Kubelet.Port, 10250))
	if t.Service != nil {
		port = peerPort
	}
	for _, old := range t.Change.Old {
		limited, cancel := context.WithTimeout(ctx, cloneLimit)
		at := netip.AddrPortFrom(old, port).String()
		conn, err := t.Dial(limited, "tcp", at)
		cancel()
		if err == nil {
			_ = conn.Close()
			return faults.CodeUnsafe.Fault("this machine may be a clone of one that still runs", errors.New(at+" answers"),
				"if this one takes its place, switch that one off", "otherwise keep the old address for that host")
		}
	}
	return nil
}

// bridges returns the moves of the other members of etcd.
func (t *Task) bridges() []nodeinfo.Move {
	return slices.DeleteFunc(slices.Clone(t.Change.Moves), func(m nodeinfo.Move) bool { return !m.Member || m.New == t.To })
}
