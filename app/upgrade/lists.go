package upgrade

import (
	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/identity"
	"github.com/hactl/hactl/phases/kubeconfig"
	"github.com/hactl/hactl/phases/kubelet"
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

// UpgradeApplyPhases are those of the first node, which changes the version of the
// cluster.
func UpgradeApplyPhases() []phases.Phase[Upgrading] {
	return []phase{
		phases.Lift(upgrade.GuardPhase(), podsTask),
		phases.Lift(upgrade.TolerancePhase(), podsTask),
		phases.Lift(preflight.UpgradePhase(), preflightTask),
		backupPhase(),
		phases.Lift(rollout.BeginPhase(), rolloutTask),
		phases.Lift(kubelet.FlagsPhase(), migrationTask),
		renewPhase(),
		hardeningFilesPhase(),
		phases.Lift(upgrade.PodsPhase(), podsTask),
		phases.Lift(upgrade.ServingPhase(), podsTask),
		phases.Lift(renewal.MountsPhase(), renewalTask),
		phases.Lift(rollout.NoteEditsPhase(), rolloutTask),
		phases.Lift(publish.ConfigPhase(), publishTask),
		phases.Lift(kubeconfig.LocalPhase(), localTask),
		kubeletConfigPhase(),
		phases.Lift(kubelet.SocketPhase(), migrationTask),
		downloadPhase(),
		phases.Lift(kubelet.VersionPhase(), kubeletTask),
		phases.Lift(token.RightsPhase(), tokenTask),
		surveyPhase(),
		addonPhase(),
		journalPhase(),
		endPhase(),
		hardenKubeletPhase(),
		addonsRunningPhase(),
	}
}

// UpgradeNodePhases are those of all other nodes.
func UpgradeNodePhases() []phases.Phase[Upgrading] {
	return []phase{
		phases.Lift(upgrade.GuardPhase(), podsTask),
		phases.Lift(upgrade.TolerancePhase(), podsTask),
		phases.Lift(preflight.UpgradePhase(), preflightTask),
		backupPhase(),
		phases.Lift(rollout.BeginPhase(), rolloutTask),
		phases.Lift(kubelet.FlagsPhase(), migrationTask),
		renewPhase(),
		hardeningFilesPhase(),
		phases.Lift(upgrade.PodsPhase(), podsTask),
		phases.Lift(upgrade.ServingPhase(), podsTask),
		phases.Lift(renewal.MountsPhase(), renewalTask),
		phases.Lift(kubeconfig.LocalPhase(), localTask),
		kubeletConfigPhase(),
		phases.Lift(kubelet.SocketPhase(), migrationTask),
		downloadPhase(),
		phases.Lift(kubelet.VersionPhase(), kubeletTask),
		surveyPhase(),
		addonPhase(),
		journalPhase(),
		endPhase(),
		hardenKubeletPhase(),
		addonsRunningPhase(),
	}
}

// driftPhases make what Diff compares. Together, they revert every manual change.
func driftPhases() []phase {
	return byRole([]phase{
		backupPhase(),
		phases.Lift(rollout.BeginPhase(), rolloutTask),
		namesPhase(),
		phases.Lift(pki.JoinPhase(), pkiTask),
		kubeconfigsPhase(),
		hardeningFilesPhase(),
		phases.Lift(upgrade.PodsPhase(), podsTask),
		phases.Lift(kubeconfig.LocalPhase(), localTask),
		phases.Lift(kubelet.ConfigPhase(), kubeletTask),
		renewalTimerPhase(),
		snapshotTimerPhase(),
		app.Hide(phases.Lift(identity.ApproverPhase(), identityTask)),
		app.BalancingPhase(balancingTask, kubeconfigTask),
		phases.Lift(node.MarkPhase(), nodeTask),
		phases.Lift(publish.ConfigPhase(), publishTask),
		phases.Lift(token.RightsPhase(), tokenTask),
		surveyPhase(),
		addonPhase(),
	})
}

// reconfigurePhases are those of Apply and SetEndpoint, which begin a rollout.
func reconfigurePhases() []phase {
	return []phase{
		phases.Lift(upgrade.GuardPhase(), podsTask),
		phases.Lift(upgrade.TolerancePhase(), podsTask),
		phases.Lift(preflight.UpgradePhase(), preflightTask),
		backupPhase(),
		phases.Lift(rollout.BeginPhase(), rolloutTask),
		phases.Lift(rollout.RecordPhase(), rolloutTask),
		namesPhase(),
		phases.Lift(pki.JoinPhase(), pkiTask),
		kubeconfigsPhase(),
		hardeningFilesPhase(),
		phases.Lift(upgrade.PodsPhase(), podsTask),
		phases.Lift(kubeconfig.LocalPhase(), localTask),
		phases.Lift(kubelet.ConfigPhase(), kubeletTask),
		renewalTimerPhase(),
		snapshotTimerPhase(),
		app.Hide(phases.Lift(identity.ApproverPhase(), identityTask)),
		app.BalancingPhase(balancingTask, kubeconfigTask),
		phases.Lift(node.MarkPhase(), nodeTask),
		uploadChangePhase(),
		phases.Lift(rollout.StoredPhase(), rolloutTask),
		phases.Lift(rollout.SignPhase(), signingTask),
		phases.Lift(kubeconfig.EndpointPhase(), localTask),
		phases.Lift(localbalancer.EndpointPhase(), moveTask),
		phases.Lift(token.RightsPhase(), tokenTask),
		surveyPhase(),
		addonPhase(),
		phases.Lift(addons.RestartPhase(), addonsTask),
		hardenKubeletPhase(),
		phases.Lift(rollout.FollowedPhase(), rolloutTask),
		endPhase(),
		addonsRunningPhase(),
	}
}

// refreshPhases are those of Refresh and Follow, which follow a rollout.
func refreshPhases() []phase {
	return byRole([]phase{
		phases.Lift(upgrade.GuardPhase(), podsTask),
		phases.Lift(upgrade.TolerancePhase(), podsTask),
		phases.Lift(preflight.UpgradePhase(), preflightTask),
		backupPhase(),
		phases.Lift(rollout.BeginPhase(), rolloutTask),
		namesPhase(),
		phases.Lift(pki.JoinPhase(), pkiTask),
		kubeconfigsPhase(),
		hardeningFilesPhase(),
		phases.Lift(upgrade.PodsPhase(), podsTask),
		phases.Lift(kubeconfig.LocalPhase(), localTask),
		phases.Lift(kubelet.ConfigPhase(), kubeletTask),
		renewalTimerPhase(),
		snapshotTimerPhase(),
		app.Hide(phases.Lift(identity.ApproverPhase(), identityTask)),
		app.BalancingPhase(balancingTask, kubeconfigTask),
		phases.Lift(node.MarkPhase(), nodeTask),
		phases.Lift(publish.ConfigPhase(), publishTask),
		phases.Lift(rollout.StoredPhase(), rolloutTask),
		phases.Lift(kubeconfig.EndpointPhase(), localTask),
		phases.Lift(localbalancer.EndpointPhase(), moveTask),
		phases.Lift(addons.RestartPhase(), addonsTask),
		hardenKubeletPhase(),
		phases.Lift(rollout.FollowedPhase(), rolloutTask),
		endPhase(),
	})
}
