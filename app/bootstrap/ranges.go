package bootstrap

import (
	"context"
	"errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/cnifiles"
)

// rangesCheck compares the ranges for pods and Services with this machine's addresses and routes. It refuses
// a range that contains one, unless the cluster exists, whose ranges cannot change any more.
func rangesCheck(m *app.Machine, c *config.Init, exists func(context.Context) bool) faults.Check {
	flags := map[ranges.Field]string{ranges.Pods: "--pod-network-cidr", ranges.Services: "--service-cidr"}
	return faults.Check{Name: ranges.CheckName, Run: func(ctx context.Context) error {
		set := c.Cluster.Ranges()
		networks, _ := m.Addresses() // another check reports the error
		node := ranges.Node{Address: c.Local.Address, Routes: ranges.Read(ctx, m.Host, networks)}
		node.HasPodNetwork = len(cnifiles.List(ctx, m.Host)) > 0
		if own, _ := nodeAddress(m, c); own.IsValid() { // a worker advertises none
			node.Address = own.Addr()
		}
		var found []error
		for _, conflict := range set.Compare(append(set.UsesOf(node), c.Machines()...)) {
			flag := " (" + flags[conflict.Field] + ")"
			switch {
			case exists(ctx):
				found = append(found, faults.WarningError(conflict.LateWarning()))
			case conflict.IsInside():
				found = append(found, faults.CodePreflight.Fault(conflict.What(), errors.New(ranges.Effect), conflict.Fix()+flag))
			default:
				found = append(found, faults.WarningError(conflict.Warning()+flag))
			}
		}
		return errors.Join(found...)
	}}
}
