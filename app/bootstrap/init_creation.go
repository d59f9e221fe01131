package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/bootstrap/unfinished"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// addCreationChecks adds the checks of what a user can still choose, because the cluster does not exist yet.
// A recovery and a move of the data have no such choice, and a repeated init only warns.
func (s *Initial) addCreationChecks(m *app.Machine, in InitInput) {
	if m.Program == "kubeadm" || in.Saved != nil || in.Moves {
		return
	}
	isRepeated := func(ctx context.Context) bool {
		resumed, _ := s.Preflight.AlreadyInitialised(ctx) // preflight reports the error
		return resumed || m.Record != nil
	}
	secrecy := token.Secrecy(in.Config.Tokens)
	s.Preflight.Early = []faults.Check{
		rangesCheck(m, in.Config, isRepeated),
		{Name: secrecy.Name, Run: func(ctx context.Context) error {
			err := secrecy.Run(ctx)
			if err != nil && hasFinishedInit(ctx, m) {
				return faults.Warningf("%s; remove it with hactl token delete", err)
			}
			return err
		}},
	}
}

// hasFinishedInit reports whether a whole init has succeeded on this machine. Files alone do not show that, because
// single phases write them too, before the cluster has a token.
func hasFinishedInit(ctx context.Context, m *app.Machine) bool {
	role, err := unfinished.Role(ctx, m.Host)
	return m.Record != nil && role == "" && err == nil
}

// checkTokenAlone refuses a published token for phase bootstrap-token, which has no preflight when it runs alone.
func checkTokenAlone(ctx context.Context, m *app.Machine, in InitInput) error {
	if m.Program == "kubeadm" || !slices.Contains(in.Only, token.Phase().Name) {
		return nil
	}
	return preflight.Require(ctx, in.Config.Node.IgnorePreflight, token.Secrecy(in.Config.Tokens))
}
