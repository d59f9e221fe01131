package plan

import (
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

const (
	// tokenLeeway is how far in its future an API server accepts the token of a pod, which another
	// one has issued (go-jose, jwt.DefaultLeeway).
	tokenLeeway = time.Minute
	// notableSkew is where hactl status begins to warn.
	notableSkew = 5 * time.Second

	whyClocksMatter   = "one would take the other's new certificates or tokens for not valid yet"
	synchronizeClocks = "synchronize all hosts with the same time servers; see: timedatectl"
)

// skew is how far the clock of a host that is about to join differs from that of the lead.
type skew struct {
	host, lead spec.Host
	by         time.Duration
}

// skewOf finds no difference unless both hosts have answered.
func skewOf(v *view.View, host, lead spec.Host) skew {
	s := skew{host: host, lead: lead}
	if own, reference := v.Facts(host), v.Facts(lead); own != nil && reference != nil {
		s.by = own.Clock.Skew(reference.Clock)
	}
	return s
}

func (s skew) forbidsJoin() bool {
	breaksTokens := s.by > tokenLeeway && s.host.Role == spec.ControlPlane
	breaksCertificates := s.by > 5*time.Minute && s.host.Role != spec.LoadBalancer
	return breaksTokens || breaksCertificates
}

func (s skew) String() string {
	return fmt.Sprintf("its clock differs from that of %s by %s", s.lead.Name, s.by)
}

// compareClocks refuses each new host whose clock is too far off.
func (p *preparer) compareClocks(fresh []spec.Host) {
	for _, h := range fresh {
		s := skewOf(p.View, h, p.lead)
		if s.forbidsJoin() {
			p.refusals.Add(h.Name, phases.CodePreflight.Fault(s.String(), errors.New(whyClocksMatter), synchronizeClocks))
		} else if s.by > notableSkew {
			p.note("%s: %s; synchronize them", h.Name, s)
		}
	}
}

// skipWrongClocks names the hosts that cannot join again. Unlike a refusal, that lets the repair of the others go on.
func (r *repairer) skipWrongClocks() {
	for _, h := range r.Present(spec.ControlPlane, spec.Worker) {
		if s := skewOf(r.View, h, r.lead); s.forbidsJoin() && needs(r.found.OfHost(h), nodeinfo.Join) {
			r.skip(h.Name+" cannot join again", s.String()+", and "+whyClocksMatter, synchronizeClocks, "then repair again")
		}
	}
}
