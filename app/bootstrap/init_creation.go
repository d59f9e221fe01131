package bootstrap

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/preflight"
	"github.com/hactl/hactl/phases/token"
)

// addCreationChecks adds the checks of what a user can still choose, because the cluster does not exist yet.
// A recovery and a move of the data have no such choice, and a repeated init only warns.
func (s *Initial) addCreationChecks(m *app.Machine, in InitInput) {
	if m.Program == "kubeadm" || in.Saved != nil || in.Moves {
		return
	}
	for _, c := range []phases.Check{token.Secrecy(in.Config.Tokens)} {
		s.Preflight.Early = append(s.Preflight.Early, phases.Check{Name: c.Name, Run: func(ctx context.Context) error {
			found := c.Run(ctx)
			isRepeated, err := s.Preflight.AlreadyInitialised(ctx)
			if err != nil || !isRepeated {
				return errors.Join(found, err)
			}
			return asWarnings(found)
		}})
	}
}

// asWarnings makes a warning of each finding of a check. Their fixes are for a cluster that does not exist yet.
func asWarnings(findings error) error {
	var list []error
	for _, f := range phases.Findings(findings) {
		list = append(list, phases.Warningf("%s", f))
	}
	return errors.Join(list...)
}

// checkTokenAlone refuses a published token for phase bootstrap-token, which has no preflight when it runs alone.
func checkTokenAlone(ctx context.Context, m *app.Machine, in InitInput) error {
	if m.Program == "kubeadm" || !slices.Contains(in.Only, token.Phase().Name) {
		return nil
	}
	return preflight.Require(ctx, in.Config.Node.IgnorePreflight, token.Secrecy(in.Config.Tokens))
}
