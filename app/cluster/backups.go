package cluster

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/health"
)

// reportBackups says that the cluster has no backup, and how to get one, unless the file has turned snapshots off.
func reportBackups(status *health.Status, k view.Keepers) {
	file := k.Spec.Snapshots
	for _, h := range k.Hosts() {
		if k.State(h) == nodeinfo.DefaultFailed {
			finding := autosnapshot.NotInstalled(h.Name)
			finding.Fix = faults.Words("try again, and see why it fails: hactl cluster apply")
			status.Findings = append(status.Findings, finding)
			status.Healthy = false
		}
	}
	if status.Snapshots != nil || file.IsDisabled() {
		return
	}
	isChosen := k.Spec.Keeps(spec.KeepSnapshots) || slices.ContainsFunc(k.Hosts(), k.HasKey)
	isDue := func(h spec.Host) bool {
		situation := defaults.Situation{Origin: status.Origin, IsChosen: isChosen, State: k.State(h)}
		return h.Role == spec.ControlPlane && defaults.Snapshots.Decide(situation) == defaults.Apply
	}
	advice := plan.NoSnapshots
	switch obstacle := plan.CommonObstacle(k); {
	case obstacle != "" && len(file.Recipients()) == 0:
		advice = plan.NeedsRecipients(obstacle)
	case file != nil, slices.ContainsFunc(k.Hosts(), isDue):
		advice = "no snapshots are scheduled yet, so there is no backup; to schedule them: hactl cluster apply"
	}
	status.Advice = status.Advice.And(advice)
}
