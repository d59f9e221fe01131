package upgrade

import (
	"slices"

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

// checkPhases come before the first change.
func checkPhases() []phase {
	return []phase{
		phases.Lift(upgrade.GuardPhase(), podsTask),
		phases.Lift(upgrade.TolerancePhase(), podsTask),
		phases.Lift(preflight.UpgradePhase(), preflightTask),
	}
}

func beginPhases() []phase {
	return []phase{backupPhase(), phases.Lift(rollout.BeginPhase(), rolloutTask)}
}

// UpgradeApplyPhases are those of the first node, which changes the version of the
// cluster.
func UpgradeApplyPhases() []phases.Phase[Upgrading] {
	return slices.Concat(
		planePhases(),
		inUpgrade(phases.Lift(rollout.NoteEditsPhase(), rolloutTask), phases.Lift(publish.ConfigPhase(), publishTask)),
		kubeletPhases(),
		inUpgrade(phases.Lift(token.RightsPhase(), tokenTask)),
		lastPhases(),
	)
}

// UpgradeNodePhases are those of all other nodes.
func UpgradeNodePhases() []phases.Phase[Upgrading] {
	return slices.Concat(planePhases(), kubeletPhases(), lastPhases())
}

// planePhases take an upgrade up to the new static pods.
func planePhases() []phases.Phase[Upgrading] {
	return slices.Concat(
		inUpgrade(checkPhases()...),
		inUpgrade(beginPhases()...),
		inUpgrade(phases.Lift(kubelet.FlagsPhase(), migrationTask)),
		[]phases.Phase[Upgrading]{renewPhase()},
		inUpgrade(
			hardeningFilesPhase(),
			phases.Lift(upgrade.PodsPhase(), podsTask),
			phases.Lift(upgrade.ServingPhase(), podsTask),
			phases.Lift(renewal.MountsPhase(), renewalTask),
		),
	)
}

func kubeletPhases() []phases.Phase[Upgrading] {
	return []phases.Phase[Upgrading]{
		upgradePhase(phases.Lift(kubeconfig.LocalPhase(), localTask)),
		kubeletConfigPhase(),
		upgradePhase(phases.Lift(kubelet.SocketPhase(), migrationTask)),
		downloadPhase(),
		upgradePhase(phases.Lift(kubelet.VersionPhase(), kubeletTask)),
	}
}

func lastPhases() []phases.Phase[Upgrading] {
	return slices.Concat(
		inUpgrade(surveyPhase(), addonPhase(), journalPhase()),
		[]phases.Phase[Upgrading]{endUpgradePhase()},
		inUpgrade(hardenKubeletPhase(), addonsRunningPhase()),
	)
}

// filePhases give this node the files, services and marks of a configuration.
func filePhases() []phases.Phase[configuring] {
	return slices.Concat(
		inConfig(
			namesPhase(),
			phases.Lift(pki.JoinPhase(), pkiTask),
			kubeconfigsPhase(),
			hardeningFilesPhase(),
			phases.Lift(upgrade.PodsPhase(), podsTask),
			phases.Lift(kubeconfig.LocalPhase(), localTask),
			phases.Lift(kubelet.ConfigPhase(), kubeletTask),
			renewalTimerPhase(),
		),
		[]phases.Phase[configuring]{snapshotTimerPhase()},
		inConfig(
			app.Hide(phases.Lift(identity.ApproverPhase(), identityTask)),
			app.BalancingPhase(balancingTask, kubeconfigTask),
			phases.Lift(node.MarkPhase(), nodeTask),
		),
	)
}

// endpointPhases make this node use a new endpoint.
func endpointPhases() []phases.Phase[configuring] {
	return append(inConfig(phases.Lift(kubeconfig.EndpointPhase(), localTask)), phases.Lift(localbalancer.EndpointPhase(), moveTask))
}

// objectPhases write the cluster's rights and addons.
func objectPhases() []phase {
	return []phase{phases.Lift(token.RightsPhase(), tokenTask), surveyPhase(), addonPhase()}
}

// followedPhases end this node's part of a rollout.
func followedPhases() []phase {
	return []phase{
		phases.Lift(addons.RestartPhase(), addonsTask),
		hardenKubeletPhase(),
		phases.Lift(rollout.FollowedPhase(), rolloutTask),
		endPhase(),
	}
}

// driftPhases make what Diff compares. Together, they revert every manual change.
func driftPhases() []phases.Phase[configuring] {
	return byRole(slices.Concat(
		inConfig(beginPhases()...),
		filePhases(),
		inConfig(phases.Lift(publish.ConfigPhase(), publishTask)),
		inConfig(objectPhases()...),
	))
}

// reconfigurePhases are those of Apply and SetEndpoint, which begin a rollout.
func reconfigurePhases() []phases.Phase[configuring] {
	return slices.Concat(
		inConfig(checkPhases()...),
		inConfig(beginPhases()...),
		inConfig(phases.Lift(rollout.RecordPhase(), rolloutTask)),
		filePhases(),
		inConfig(uploadChangePhase(), phases.Lift(rollout.StoredPhase(), rolloutTask), phases.Lift(rollout.SignPhase(), signingTask)),
		endpointPhases(),
		inConfig(objectPhases()...),
		inConfig(followedPhases()...),
		inConfig(addonsRunningPhase()),
	)
}

// refreshPhases are those of Refresh and Follow, which follow a rollout.
func refreshPhases() []phases.Phase[configuring] {
	return byRole(slices.Concat(
		inConfig(checkPhases()...),
		inConfig(beginPhases()...),
		filePhases(),
		inConfig(phases.Lift(publish.ConfigPhase(), publishTask), phases.Lift(rollout.StoredPhase(), rolloutTask)),
		endpointPhases(),
		inConfig(followedPhases()...),
	))
}
