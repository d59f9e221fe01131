package loadbalancer

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/templates/lbfiles"
)

// groupFree returns a fault if Keepalived is to take a router ID that another group has.
func (t *Task) groupFree(ctx context.Context) error {
	n, canListen := t.newcomer()
	if !canListen {
		return nil
	}
	if file, _ := t.Host.ReadFile(ctx, t.Program.File()); vrrp.Configured(file).ID == n.ID {
		return nil
	}
	if c := n.Check(ctx); c != nil {
		return faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix)
	}
	return nil
}

// isOutranked reports whether this host hears a holder from which its Keepalived will not take the address.
// The checks in the file can only lower this host's priority.
func (t *Task) isOutranked(ctx context.Context) bool {
	n, canListen := t.newcomer()
	return canListen && n.IsOutranked(ctx, vrrp.ConfiguredPriority(t.Config))
}

// newcomer returns this host as a member of Keepalived's group, if that uses multicast.
func (t *Task) newcomer() (_ vrrp.Newcomer, canListen bool) {
	if t.Program != Keepalived || t.DryRun || len(lbfiles.Peers(t.Config)) > 0 {
		return vrrp.Newcomer{}, false
	}
	here, _ := t.Interfaces() // preflight has reported an error
	i := slices.IndexFunc(here, func(i Interface) bool { return i.Name == t.Interface && len(i.Networks) > 0 })
	if i < 0 {
		return vrrp.Newcomer{}, false
	}
	return vrrp.Newcomer{
		Group: vrrp.Configured(t.Config), Device: t.Interface, Own: here[i].Networks[0].Addr(),
		Setting: "--router-id, or keepalived.routerID in a cluster's file",
	}, true
}
