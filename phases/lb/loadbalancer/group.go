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
	if t.Program != Keepalived || t.DryRun || len(lbfiles.Peers(t.Config)) > 0 {
		return nil
	}
	group := vrrp.Configured(t.Config)
	if file, _ := t.Host.ReadFile(ctx, t.Program.File()); vrrp.Configured(file).ID == group.ID {
		return nil
	}
	here, _ := t.Interfaces() // preflight has reported an error
	i := slices.IndexFunc(here, func(i Interface) bool { return i.Name == t.Interface && len(i.Networks) > 0 })
	if i < 0 {
		return nil
	}
	n := vrrp.Newcomer{
		Group: group, Device: t.Interface, Own: here[i].Networks[0].Addr(),
		Setting: "--router-id, or keepalived.routerID in a cluster's file",
	}
	if c := n.Check(ctx); c != nil {
		return faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix)
	}
	return nil
}
