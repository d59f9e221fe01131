package upgrade

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// The phases that others need.
const (
	certsPhase    = "certs"    // renews the certificates
	versionsPhase = "versions" // finds the control planes that are still to be upgraded
)

func addonsTask(s *common) *addons.Task            { return &s.addons }
func balancingTask(s *common) *loadbalancer.OnNode { return &s.Balancing }
func identityTask(s *common) *identity.Task        { return &s.Identity }
func kubeconfigTask(s *common) *kubeconfig.Task    { return &s.Kubeconfig }
func kubeletTask(s *common) *kubelet.Task          { return &s.Kubelet }
func localTask(s *common) *kubeconfig.Local        { return &s.local }
func moveTask(s *configuring) *localbalancer.Move  { return &s.moved }
func nodeTask(s *common) *marknode.Task            { return &s.Node }
func pkiTask(s *common) *pki.Task                  { return &s.PKI }
func podsTask(s *common) *upgrade.Task             { return &s.pods }
func preflightTask(s *common) *preflight.Task      { return &s.Preflight }
func publishTask(s *common) *publish.Task          { return &s.publish }
func renewalTask(s *common) *renewal.Task          { return &s.certs }
func rolloutTask(s *common) *rollout.Task          { return &s.rollout }
func tokenTask(s *common) *token.Task              { return &s.token }

func signingTask(s *common) *rollout.Signing {
	return &rollout.Signing{Task: &s.rollout, Now: s.publish.Now}
}

// planeOnly makes a worker skip a phase that is only for control planes.
func planeOnly[S any](p workflow.Phase[S], pods func(*S) *upgrade.Task) workflow.Phase[S] {
	if skip := p.Skip; !p.Worker {
		p.Skip = func(s *S) string {
			if reason := pods(s).NoPods(); reason != "" || skip == nil {
				return reason
			}
			return skip(s)
		}
	}
	return p
}

// byRole is planeOnly for each phase.
func byRole(list []workflow.Phase[configuring]) []workflow.Phase[configuring] {
	for i, p := range list {
		list[i] = planeOnly(p, func(s *configuring) *upgrade.Task { return &s.pods })
	}
	return list
}

// skipIf returns a Skip function.
func skipIf[S any](reason string, skip func(*S) bool) func(*S) string {
	return func(s *S) string {
		if skip(s) {
			return reason
		}
		return ""
	}
}

// renewPhase renews the certificates. The components read them when they are replaced.
func renewPhase() workflow.Phase[Upgrading] {
	return workflow.Phase[Upgrading]{
		Name: certsPhase, Title: "renew the certificates",
		Skip: func(s *Upgrading) string { return s.keep },
		Apply: func(ctx context.Context, s *Upgrading) error {
			list := append(renewal.Phases(certs.RenewableItems()), renewal.FinishPhase())
			return workflow.Run(ctx, list, &s.certs, workflow.Options{Now: s.certs.Now})
		},
	}
}

// namesPhase renews the certificates that have other names than the configuration, and waits
// until the components serve them.
func namesPhase() phase {
	return phase{
		Name: "names", Title: "renew the certificates that have other names",
		Skip: skipIf("the certificates have the right names", func(s *common) bool { return len(s.certs.Only) == 0 }),
		Apply: func(ctx context.Context, s *common) error {
			list := append(renewal.Phases(certs.RenewableItems()), renewal.FinishPhases()...)
			return workflow.Run(ctx, list, &s.certs, workflow.Options{Now: s.certs.Now})
		},
	}
}

func kubeletConfigPhase() workflow.Phase[Upgrading] {
	p := upgradePhase(workflow.Lift(kubelet.ConfigPhase(), kubeletTask))
	p.Skip = skipIf("no setting changes", func(s *Upgrading) bool { return s.kubeletStays })
	return p
}

func kubeconfigsPhase() phase {
	p := workflow.Lift(kubeconfig.JoinPhase(), kubeconfigTask)
	p.Name = "kubeconfigs"
	return p
}

func renewalTimerPhase() phase {
	p := workflow.Lift(autorenew.EnablePhase(), func(s *common) *autorenew.Setup { return &s.Renewal })
	p.Skip = skipIf("this node has no timer for it", func(s *common) bool { return !s.Renewal.Wanted })
	return p
}

func snapshotTimerPhase() workflow.Phase[configuring] {
	p := workflow.Lift(autosnapshot.EnablePhase(), func(s *configuring) *autosnapshot.Setup { return &s.saving })
	p.Skip = skipIf("this node has no schedule", func(s *configuring) bool { return s.saving.Every == 0 })
	return p
}

// uploadChangePhase is upload-config for a change, which can remove hactl's last own setting.
func uploadChangePhase() phase {
	p := workflow.Lift(publish.ConfigPhase(), publishTask)
	own := &p.Phases[len(p.Phases)-1]
	skip := own.Skip
	own.Skip = func(s *common) string {
		if s.rollout.From.HighAvailability != (config.HighAvailability{}) {
			return ""
		}
		return skip(s)
	}
	return p
}

func surveyPhase() phase {
	return phase{
		Name: versionsPhase, Title: "look for control planes with another version", Hidden: true,
		Skip:  func(s *common) string { return s.pods.NoPods() },
		Apply: findBehind,
	}
}

func findBehind(ctx context.Context, s *common) error {
	servers, err := s.survey.Servers(ctx)
	if err != nil {
		return err
	}
	// This node counts with the version that the run gives it, also in a dry run.
	own := s.Kubelet.Node.Name
	s.behind = upgrade.Versions{Servers: servers}.Behind(s.target, s.emulated)
	s.behind = slices.DeleteFunc(s.behind, func(name string) bool { return name == own })
	if s.ControlPlane.Cluster.Version != s.target {
		s.behind = append(s.behind, own)
	}
	return nil
}

func addonPhase() phase {
	p := workflow.Lift(addons.Phase(), addonsTask)
	p.Skip = (*common).addonsWait
	for i, addon := range p.Phases {
		p.Phases[i].Skip = func(s *common) string {
			if reason := addon.Skip(s); reason != "" {
				return cmp.Or(s.foreign[addon.Name], reason)
			}
			return ""
		}
	}
	return p
}

func addonsRunningPhase() phase {
	p := workflow.Lift(addons.RunningPhase(), addonsTask)
	p.Skip = skipIf("this run starts no pods of addons", func(s *common) bool { return s.dryRun || s.addonsWait() != "" })
	return p
}

func journalPhase() phase {
	p := workflow.Lift(claim.JournalPhase(), func(s *common) *claim.Journal { return &s.Journal })
	p.Name, p.Title, p.Hidden = "post-upgrade", "record the version on this node", false
	p.Skip = skipIf("this node has no journal of hactl", func(s *common) bool { return s.Journal.Record.Use == "" })
	return p
}

const leavesFilesOut = "this run leaves files out"

func endPhase() phase {
	p := workflow.Lift(rollout.EndPhase(), rolloutTask)
	p.Skip = skipIf(leavesFilesOut, func(s *common) bool { return s.dryRun })
	return p
}

func endUpgradePhase() workflow.Phase[Upgrading] {
	p := upgradePhase(endPhase())
	p.Skip = skipIf(leavesFilesOut, func(s *Upgrading) bool { return s.partial || s.dryRun })
	return p
}

// addonsWait returns why the addons are not upgraded yet: they may need the new version
// of every API server.
func (s *common) addonsWait() string {
	if len(s.behind) > 0 {
		return "other control planes come first: " + strings.Join(s.behind, ", ")
	}
	if s.emulated != "" {
		return "they stay until hactl upgrade finish"
	}
	return s.pods.NoPods()
}
