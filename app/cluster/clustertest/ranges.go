package clustertest

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
)

// hasRouteInRange reports whether the check of the ranges refuses an init on this machine.
func (p *process) hasRouteInRange(c *config.Init) bool {
	ignores := func(name string) bool {
		return strings.EqualFold(name, ranges.CheckName) || strings.EqualFold(name, "all")
	}
	if slices.ContainsFunc(slices.Concat(c.Node.IgnorePreflight, p.m.Resources.Ignored), ignores) {
		return false
	}
	set := c.Cluster.Ranges()
	node := ranges.Node{Address: c.Local.Address, Routes: p.m.Routes, HasPodNetwork: len(p.m.CNIFiles) > 0}
	return slices.ContainsFunc(set.Compare(append(set.UsesOf(node), c.Machines()...)), ranges.Conflict.IsInside)
}
