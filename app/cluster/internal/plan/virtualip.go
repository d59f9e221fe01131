package plan

import (
	"errors"
	"net/netip"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// checkVirtualNetwork refuses the new hosts of a new cluster that would refuse its virtual address
// themselves, but only after the installation.
func (b *builder) checkVirtualNetwork(fresh []spec.Host) {
	virtual := b.Spec.VirtualIP()
	if !virtual.IsValid() || b.State.Cluster != nil {
		return
	}
	lb := b.Spec.Cluster.LoadBalancer
	var doubtful []string
	var warning string
	for _, h := range where(fresh, b.balances) {
		c := vrrp.Outside(virtual, b.networksOf(h))
		switch {
		case c == nil:
		case h.Role == spec.LoadBalancer: // the file names no interface for those
			b.refusals.Add(h.Name, phases.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix))
		case lb.Interface == "":
			b.refusals.Add(h.Name, phases.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix, vrrp.Routed))
		default:
			doubtful = append(doubtful, h.Name)
			warning = c.OnlyIfRouted()
		}
	}
	if len(doubtful) > 0 {
		b.note("%s: %s", report.Names(doubtful, report.Most), warning)
	}
}

func (b *builder) networksOf(h spec.Host) (list []netip.Prefix) {
	for _, text := range b.Facts(h).Networks {
		if network, err := netip.ParsePrefix(text); err == nil {
			list = append(list, network)
		}
	}
	return list
}
