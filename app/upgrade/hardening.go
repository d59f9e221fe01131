package upgrade

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/upgrade/obstacle"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/hardening"
)

func hardeningTask(s *common) *hardening.Task {
	t := s.HardeningTask()
	t.DryRun = s.dryRun
	return t
}

func hardeningFilesPhase() phase {
	return planeOnly(app.Hide(workflow.Lift(hardening.FilesPhase(), hardeningTask)), podsTask)
}

func hardenKubeletPhase() phase { return workflow.Lift(hardening.KubeletPhase(), hardeningTask) }

// warnOfProfile names what does not work while only some nodes have a new profile.
func (x *session) warnOfProfile(from, to *config.Cluster) {
	if from.Hardened() != to.Hardened() && profile.VerifiesKubelets(from) != profile.VerifiesKubelets(to) {
		x.notify(x.m.Warning("kubectl logs and exec can fail until all nodes have the new profile"))
	}
}

// warnOfStaleTokens warns if a change ends the year of grace of pods' tokens while clients rely on it.
func (x *session) warnOfStaleTokens(ctx context.Context, from, to *config.Cluster) {
	extends := func(c *config.Cluster) bool {
		arg, _ := config.LastArg(c.APIServer.ExtraArgs, "service-account-extend-token-expiration")
		return arg.Value != "false"
	}
	if !extends(from) || extends(to) {
		return
	}
	s := survey(x.m, x.kubeconfig)
	count, err := obstacle.StaleTokens(ctx, s.API, s.Through)
	if err != nil {
		x.notify(x.m.Warning(err.Error()))
	}
	if count > 0 {
		x.notify(x.m.Warning(fmt.Sprintf("%.0f requests came with a pod's token that was older than an hour, as those of Multus do; "+
			"such clients will fail an hour after their next start. "+
			"To keep them working, set the API server's argument service-account-extend-token-expiration to true", count)))
	}
}
