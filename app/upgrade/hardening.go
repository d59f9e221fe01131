package upgrade

import (
	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/hardening"
	"github.com/hactl/hactl/phases/shared/profile"
)

func hardeningTask(s *Upgrading) *hardening.Task {
	t := s.HardeningTask()
	t.DryRun = s.rollout.DryRun
	return t
}

func hardeningFilesPhase() phase {
	return byRole([]phase{app.Hide(phases.Lift(hardening.FilesPhase(), hardeningTask))})[0]
}

func hardenKubeletPhase() phase { return phases.Lift(hardening.KubeletPhase(), hardeningTask) }

// warnOfProfile names what does not work while only some nodes have a new profile.
func (x *session) warnOfProfile(from, to *config.Cluster) {
	if from.Hardened() != to.Hardened() && profile.VerifiesKubelets(from) != profile.VerifiesKubelets(to) {
		x.notify(x.m.Warning("kubectl logs and exec can fail until all nodes have the new profile"))
	}
}
