package upgrade

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/autorenew"
	"github.com/hactl/hactl/phases/autosnapshot"
	"github.com/hactl/hactl/phases/claim"
	"github.com/hactl/hactl/phases/identity"
	"github.com/hactl/hactl/phases/kubeconfig"
	"github.com/hactl/hactl/phases/kubelet"
	"github.com/hactl/hactl/phases/loadbalancer"
	"github.com/hactl/hactl/phases/localbalancer"
	"github.com/hactl/hactl/phases/node"
	"github.com/hactl/hactl/phases/pki"
	"github.com/hactl/hactl/phases/preflight"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/renewal"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/token"
	"github.com/hactl/hactl/phases/upgrade"
)

type phase = phases.Phase[Upgrading]

// The phases that others need.
const (
	certsPhase    = "certs"    // renews the certificates
	versionsPhase = "versions" // finds the control planes that are still to be upgraded
)

func addonsTask(s *Upgrading) *addons.Task            { return &s.addons }
func balancingTask(s *Upgrading) *loadbalancer.OnNode { return &s.Balancing }
func identityTask(s *Upgrading) *identity.Task        { return &s.Identity }
func kubeconfigTask(s *Upgrading) *kubeconfig.Task    { return &s.Kubeconfig }
func kubeletTask(s *Upgrading) *kubelet.Task          { return &s.Kubelet }
func localTask(s *Upgrading) *kubeconfig.Local        { return &s.local }
func moveTask(s *Upgrading) *localbalancer.Move       { return &s.moved }
func nodeTask(s *Upgrading) *node.Task                { return &s.Node }
func pkiTask(s *Upgrading) *pki.Task                  { return &s.PKI }
func podsTask(s *Upgrading) *upgrade.Task             { return &s.pods }
func preflightTask(s *Upgrading) *preflight.Task      { return &s.Preflight }
func publishTask(s *Upgrading) *publish.Task          { return &s.publish }
func renewalTask(s *Upgrading) *renewal.Task          { return &s.certs }
func rolloutTask(s *Upgrading) *rollout.Task          { return &s.rollout }
func tokenTask(s *Upgrading) *token.Task              { return &s.token }

func signingTask(s *Upgrading) *rollout.Signing {
	return &rollout.Signing{Task: &s.rollout, Now: s.publish.Now}
}

// byRole makes a worker skip the phases that are only for control planes.
func byRole(list []phase) []phase {
	for i, p := range list {
		if p.Worker {
			continue
		}
		list[i].Skip = func(s *Upgrading) string {
			if reason := s.pods.NoPods(); reason != "" || p.Skip == nil {
				return reason
			}
			return p.Skip(s)
		}
	}
	return list
}

// skipIf returns a Skip function.
func skipIf(reason string, skip func(*Upgrading) bool) func(*Upgrading) string {
	return func(s *Upgrading) string {
		if skip(s) {
			return reason
		}
		return ""
	}
}

// renewPhase renews the certificates. The components read them when they are replaced.
func renewPhase() phase {
	return phase{
		Name: certsPhase, Title: "renew the certificates",
		Skip: func(s *Upgrading) string { return s.keep },
		Apply: func(ctx context.Context, s *Upgrading) error {
			list := append(renewal.Phases(certs.RenewableItems()), renewal.FinishPhase())
			return phases.Run(ctx, list, &s.certs, phases.Options{Now: s.certs.Now})
		},
	}
}

// namesPhase renews the certificates that have other names than the configuration, and waits
// until the components serve them.
func namesPhase() phase {
	return phase{
		Name: "names", Title: "renew the certificates that have other names",
		Skip: skipIf("the certificates have the right names", func(s *Upgrading) bool { return len(s.certs.Only) == 0 }),
		Apply: func(ctx context.Context, s *Upgrading) error {
			list := append(renewal.Phases(certs.RenewableItems()), renewal.FinishPhases()...)
			return phases.Run(ctx, list, &s.certs, phases.Options{Now: s.certs.Now})
		},
	}
}

func kubeletConfigPhase() phase {
	p := phases.Lift(kubelet.ConfigPhase(), kubeletTask)
	p.Skip = skipIf("no setting changes", func(s *Upgrading) bool { return s.kubeletStays })
	return p
}

func kubeconfigsPhase() phase {
	p := phases.Lift(kubeconfig.JoinPhase(), kubeconfigTask)
	p.Name = "kubeconfigs"
	return p
}

func renewalTimerPhase() phase {
	p := phases.Lift(autorenew.EnablePhase(), func(s *Upgrading) *autorenew.Setup { return &s.Renewal })
	p.Skip = skipIf("this node has no timer for it", func(s *Upgrading) bool { return !s.Renewal.Wanted })
	return p
}

func snapshotTimerPhase() phase {
	p := phases.Lift(autosnapshot.EnablePhase(), func(s *Upgrading) *autosnapshot.Setup { return &s.saving })
	p.Skip = skipIf("this node has no schedule", func(s *Upgrading) bool { return s.saving.Every == 0 })
	return p
}

// uploadChangePhase is upload-config for a change, which can remove hactl's last own setting.
func uploadChangePhase() phase {
	p := phases.Lift(publish.ConfigPhase(), publishTask)
	own := &p.Phases[len(p.Phases)-1]
	skip := own.Skip
	own.Skip = func(s *Upgrading) string {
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
		Skip:  func(s *Upgrading) string { return s.pods.NoPods() },
		Apply: findBehind,
	}
}

func findBehind(ctx context.Context, s *Upgrading) error {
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
	p := phases.Lift(addons.Phase(), addonsTask)
	p.Skip = (*Upgrading).addonsWait
	for i, addon := range p.Phases {
		p.Phases[i].Skip = func(s *Upgrading) string {
			if reason := addon.Skip(s); reason != "" {
				return cmp.Or(s.foreign[addon.Name], reason)
			}
			return ""
		}
	}
	return p
}

func addonsRunningPhase() phase {
	p := phases.Lift(addons.RunningPhase(), addonsTask)
	p.Skip = skipIf("this run starts no pods of addons", func(s *Upgrading) bool { return s.rollout.DryRun || s.addonsWait() != "" })
	return p
}

func journalPhase() phase {
	p := phases.Lift(claim.JournalPhase(), func(s *Upgrading) *claim.Journal { return &s.Journal })
	p.Name, p.Title, p.Hidden = "post-upgrade", "record the version on this node", false
	p.Skip = skipIf("this node has no journal of hactl", func(s *Upgrading) bool { return s.Journal.Record.Use == "" })
	return p
}

func endPhase() phase {
	p := phases.Lift(rollout.EndPhase(), rolloutTask)
	p.Skip = skipIf("this run leaves files out", func(s *Upgrading) bool { return s.partial || s.rollout.DryRun })
	return p
}

// addonsWait returns why the addons are not upgraded yet: they may need the new version
// of every API server.
func (s *Upgrading) addonsWait() string {
	if len(s.behind) > 0 {
		return "other control planes come first: " + strings.Join(s.behind, ", ")
	}
	if s.emulated != "" {
		return "they stay until hactl upgrade finish"
	}
	return s.pods.NoPods()
}
