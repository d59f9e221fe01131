package app

import (
	"context"
	"maps"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/certs/autorenew"
)

// Defaults returns what this machine has of the defaults with a timer, by their names, without those that are missing.
func (m *Machine) Defaults(ctx context.Context, certDir string) map[string]nodeinfo.DefaultState {
	states := map[string]nodeinfo.DefaultState{
		defaults.Renewal.Name:   autorenew.State(ctx, m.Host, certDir),
		defaults.Snapshots.Name: unasked.State(ctx, m.Host, defaults.Snapshots),
	}
	maps.DeleteFunc(states, func(_ string, state nodeinfo.DefaultState) bool { return state == nodeinfo.DefaultMissing })
	if len(states) == 0 {
		return nil
	}
	return states
}

// Decide applies the rule for defaults on this machine.
func (p Ports) Decide(d defaults.Default, s defaults.Situation) defaults.Verdict {
	s.AsKubeadm = p.Program == "kubeadm"
	return d.Decide(s)
}

// DecideRenewal says what becomes of the default renewal timer on this machine.
func (m *Machine) DecideRenewal(ctx context.Context, c *config.Cluster, origin defaults.Origin) defaults.Verdict {
	state := autorenew.State(ctx, m.Host, c.CertificatesDir)
	return m.Decide(defaults.Renewal, defaults.Situation{Origin: origin, IsChosen: c.RenewCertificates != config.Unset, State: state})
}

// NewRenewalTimer returns the input of the phase that gives a new node its timer. A phase that runs alone is asked for.
func (m *Machine) NewRenewalTimer(ctx context.Context, c *config.Cluster, origin defaults.Origin, isAlone bool) autorenew.Setup {
	s := m.RenewalTimer(c, "")
	isRepeated := c.RenewCertificates == config.Unset && autorenew.State(ctx, m.Host, c.CertificatesDir) == nodeinfo.DefaultPresent
	if isRepeated {
		s.Recorded(ctx)
	}
	s.IsDefault = !isAlone && (isRepeated || m.DecideRenewal(ctx, c, origin) == defaults.Apply)
	s.Wanted = s.Wanted || s.IsDefault
	return s
}
