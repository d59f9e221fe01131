package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/trial"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
)

// tryNetwork comes before all other stages: it opens the firewalls, if the file asks for that, and has
// the new hosts try the others.
func (p *preparer) tryNetwork() {
	all := p.Present(view.AllRoles...)
	p.openFirewalls(where(all, func(h spec.Host) bool { return p.Facts(h).FirewallClosed || p.mayLackPorts(h) }))
	if p.Intent == view.Rebuild { // a failed trial would end the run
		all = where(all, func(h spec.Host) bool { return !h.Role.Untrusted() })
	}
	p.tryNextPort()
	fresh := where(all, p.isNew)
	if len(fresh) == 0 || p.options.SkipCheck {
		return
	}
	p.compareClocks(fresh)
	orders := trial.Orders(p.View, all, p.isNew)
	if len(orders) > 0 {
		try := action(fresh[0], step.Try).does(step.Reads)
		try.Orders = orders
		p.add(step.Stage{Name: "try network", Pace: step.Serial}, task(fresh[0], "hosts are new", try))
	}
}
