package upgrade

import (
	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// common has the tasks that write a node's files and the cluster's objects, for all commands.
type common struct {
	*app.NodeTasks
	certs   renewal.Task
	member  member.Task
	pods    upgrade.Task
	backup  upgrade.Backup
	publish publish.Task
	token   token.Task
	addons  addons.Task
	local   kubeconfig.Local
	rollout rollout.Task

	config    *config.Init // what the tasks share
	dryRun    bool
	restarter *restart.Restarter // nil on a worker and in a dry run
	adopted   *drift.Objects
	foreign   map[string]string // why hactl leaves addons alone, by addon
	survey    upgrade.Survey
	target    string
	emulated  string   // the minor version that the cluster emulates, "" if none
	behind    []string // the nodes whose API servers have another version
}

// Upgrading is the data of one run of Upgrade.
type Upgrading struct {
	app.NodeTasks
	common // points to NodeTasks

	goal     string        // completes the title "upgrade of NODE to"
	download *prepare.Task // nil unless the kubelet is fetched
	partial  bool          // some files do not get the configuration
	keep     string        // why the certificates are not renewed, "" if they are

	edits        upgrade.Edits // the manual changes that the upgrade has found
	kubeletStays bool          // the kubelet's file is right, and to write it would lose fields
	unwritable   []string      // those fields, if it has to be written
}

// configuring is the data of a run that compares a node with a configuration, or brings it there.
type configuring struct {
	common
	saving   autosnapshot.Setup
	moved    localbalancer.Move
	widening podnetwork.Widening
}

// phase is one that all commands can run.
type phase = workflow.Phase[common]

func upgradePhase(p phase) workflow.Phase[Upgrading] {
	return workflow.Lift(p, func(s *Upgrading) *common { return &s.common })
}

func inUpgrade(list ...phase) (lifted []workflow.Phase[Upgrading]) {
	for _, p := range list {
		lifted = append(lifted, upgradePhase(p))
	}
	return lifted
}

func inConfig(list ...phase) (lifted []workflow.Phase[configuring]) {
	for _, p := range list {
		lifted = append(lifted, workflow.Lift(p, func(s *configuring) *common { return &s.common }))
	}
	return lifted
}
