package plan

import (
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/trial"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
)

const (
	// tokenLeeway is how far in its future an API server accepts the token of a pod, which another
	// one has issued (go-jose, jwt.DefaultLeeway).
	tokenLeeway = time.Minute
	// notableSkew is where hactl status begins to warn.
	notableSkew = 5 * time.Second
)

// tryNetwork comes before all other stages: it opens the firewalls, if the file asks for that, and has
// the new hosts try the others.
func (p *preparer) tryNetwork() {
	all := p.Present(view.AllRoles...)
	p.openFirewalls(where(all, func(h spec.Host) bool { return p.Facts(h).FirewallClosed }))
	if p.Intent == view.Rebuild { // a failed trial would end the run
		all = where(all, func(h spec.Host) bool { return !h.Role.Untrusted() })
	}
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

// compareClocks compares each new host with the first control plane. The time that an answer took
// counts in a clock's favor.
func (p *preparer) compareClocks(fresh []spec.Host) {
	reference := p.Facts(p.lead)
	if reference == nil {
		return
	}
	for _, h := range fresh {
		own := p.Facts(h)
		skew := ((own.ClockAhead - reference.ClockAhead).Abs() - own.ClockError - reference.ClockError).Round(time.Second)
		what := fmt.Sprintf("its clock differs from that of %s by %s", p.lead.Name, skew)
		breaksTokens := skew > tokenLeeway && h.Role == spec.ControlPlane
		breaksCertificates := skew > 5*time.Minute && h.Role != spec.LoadBalancer
		if breaksTokens || breaksCertificates {
			p.refusals.Add(h.Name, phases.CodePreflight.Fault(what,
				errors.New("one would take the other's new certificates or tokens for not valid yet"),
				"synchronize all hosts with the same time servers; see: timedatectl"))
		} else if skew > notableSkew {
			p.note("%s: %s; synchronize them", h.Name, what)
		}
	}
}
