package upgrade

import (
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// checkPhases come before the first change.
func checkPhases() []phase {
	return []phase{
		workflow.Lift(upgrade.GuardPhase(), podsTask),
		workflow.Lift(upgrade.TolerancePhase(), podsTask),
		workflow.Lift(preflight.UpgradePhase(), preflightTask),
	}
}

func beginPhases() []phase {
	return []phase{backupPhase(), workflow.Lift(rollout.BeginPhase(), rolloutTask)}
}

// UpgradeApplyPhases are those of the first node, which changes the version of the
// cluster.
func UpgradeApplyPhases() []workflow.Phase[Upgrading] {
	return slices.Concat(
		planePhases(),
		inUpgrade(workflow.Lift(rollout.NoteEditsPhase(), rolloutTask), workflow.Lift(publish.ConfigPhase(), publishTask)),
		kubeletPhases(),
		inUpgrade(workflow.Lift(token.RightsPhase(), tokenTask)),
		lastPhases(),
	)
}

// UpgradeNodePhases are those of all other nodes.
func UpgradeNodePhases() []workflow.Phase[Upgrading] {
	return slices.Concat(planePhases(), kubeletPhases(), lastPhases())
}

// planePhases take an upgrade up to the new static pods.
func planePhases() []workflow.Phase[Upgrading] {
	return slices.Concat(
		inUpgrade(checkPhases()...),
		inUpgrade(beginPhases()...),
		inUpgrade(workflow.Lift(kubelet.FlagsPhase(), migrationTask)),
		[]workflow.Phase[Upgrading]{renewPhase()},
		inUpgrade(
			hardeningFilesPhase(),
			workflow.Lift(upgrade.PodsPhase(), podsTask),
			workflow.Lift(upgrade.ServingPhase(), podsTask),
			workflow.Lift(renewal.MountsPhase(), renewalTask),
		),
	)
}

func kubeletPhases() []workflow.Phase[Upgrading] {
	return []workflow.Phase[Upgrading]{
		upgradePhase(workflow.Lift(kubeconfig.LocalPhase(), localTask)),
		kubeletConfigPhase(),
		upgradePhase(workflow.Lift(kubelet.SocketPhase(), migrationTask)),
		downloadPhase(),
		upgradePhase(workflow.Lift(kubelet.VersionPhase(), kubeletTask)),
	}
}

func lastPhases() []workflow.Phase[Upgrading] {
	return slices.Concat(
		inUpgrade(surveyPhase(), addonPhase(), journalPhase()),
		[]workflow.Phase[Upgrading]{endUpgradePhase()},
		inUpgrade(hardenKubeletPhase(), addonsRunningPhase()),
	)
}

// filePhases give this node the files, services and marks of a configuration.
func filePhases() []workflow.Phase[configuring] {
	return slices.Concat(
		inConfig(
			namesPhase(),
			workflow.Lift(pki.JoinPhase(), pkiTask),
			kubeconfigsPhase(),
			hardeningFilesPhase(),
			workflow.Lift(upgrade.PodsPhase(), podsTask),
			workflow.Lift(kubeconfig.LocalPhase(), localTask),
			workflow.Lift(kubelet.ConfigPhase(), kubeletTask),
			renewalTimerPhase(),
		),
		[]workflow.Phase[configuring]{snapshotTimerPhase()},
		inConfig(
			app.Hide(workflow.Lift(identity.ApproverPhase(), identityTask)),
			app.BalancingPhase(balancingTask, kubeconfigTask),
			workflow.Lift(marknode.MarkPhase(), nodeTask),
		),
	)
}

// endpointPhases make this node use a new endpoint.
func endpointPhases() []workflow.Phase[configuring] {
	return append(inConfig(workflow.Lift(kubeconfig.EndpointPhase(), localTask)), workflow.Lift(localbalancer.EndpointPhase(), moveTask))
}

// objectPhases write the cluster's rights and addons.
func objectPhases() []phase {
	return []phase{workflow.Lift(token.RightsPhase(), tokenTask), surveyPhase(), addonPhase()}
}

// followedPhases end this node's part of a rollout.
func followedPhases() []phase {
	return []phase{
		workflow.Lift(addons.RestartPhase(), addonsTask),
		hardenKubeletPhase(),
		workflow.Lift(rollout.FollowedPhase(), rolloutTask),
		endPhase(),
	}
}

// driftPhases make what Diff compares. Together, they revert every manual change.
func driftPhases() []workflow.Phase[configuring] {
	return byRole(slices.Concat(
		inConfig(beginPhases()...),
		filePhases(),
		inConfig(workflow.Lift(publish.ConfigPhase(), publishTask)),
		inConfig(objectPhases()...),
	))
}

// reconfigurePhases are those of Apply and SetEndpoint, which begin a rollout.
func reconfigurePhases() []workflow.Phase[configuring] {
	return slices.Concat(
		inConfig(checkPhases()...),
		inConfig(beginPhases()...),
		inConfig(workflow.Lift(rollout.RecordPhase(), rolloutTask)),
		filePhases(),
		inConfig(uploadChangePhase(), workflow.Lift(rollout.StoredPhase(), rolloutTask), workflow.Lift(rollout.SignPhase(), signingTask)),
		endpointPhases(),
		inConfig(objectPhases()...),
		inConfig(followedPhases()...),
		inConfig(addonsRunningPhase()),
	)
}

// refreshPhases are those of Refresh and Follow, which follow a rollout.
func refreshPhases() []workflow.Phase[configuring] {
	return byRole(slices.Concat(
		inConfig(checkPhases()...),
		inConfig(beginPhases()...),
		filePhases(),
		inConfig(workflow.Lift(publish.ConfigPhase(), publishTask), workflow.Lift(rollout.StoredPhase(), rolloutTask)),
		endpointPhases(),
		inConfig(followedPhases()...),
	))
}
