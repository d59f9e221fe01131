package plan

import (
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// tokenLeeway is how far in its future an API server accepts the token of a pod, which another
	// one has issued (go-jose, jwt.DefaultLeeway).
	tokenLeeway = time.Minute
	// notableSkew is where hactl status begins to warn.
	notableSkew = 5 * time.Second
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

// judge refuses the join of a host whose clock is too far off.
func (s skew) judge() error {
	breaksTokens := s.by > tokenLeeway && s.host.Role == spec.ControlPlane
	breaksCertificates := s.by > 5*time.Minute && s.host.Role != spec.LoadBalancer
	if !breaksTokens && !breaksCertificates {
		return nil
	}
	return faults.CodePreflight.Fault(s.String(),
		errors.New("one would take the other's new certificates or tokens for not valid yet"),
		"synchronize all hosts with the same time servers; see: timedatectl")
}

func (s skew) String() string {
	return fmt.Sprintf("its clock differs from that of %s by %s", s.lead.Name, s.by)
}

// compareClocks refuses each new host whose clock is too far off.
func (p *preparer) compareClocks(fresh []spec.Host) {
	for _, h := range fresh {
		s := skewOf(p.View, h, p.lead)
		if err := s.judge(); err != nil {
			p.refusals.Add(h.Name, err)
		} else if s.by > notableSkew {
			p.note("%s: %s; synchronize them", h.Name, s)
		}
	}
}
