package plan

import (
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/phases/shared/report"
)

// holdFailover keeps the second step of a change of failover out of a configuration while a Ready node that this
// plan cannot reach lacks the first.
func (b *builder) holdFailover(from, to *config.Cluster) {
	if failover.LevelOf(from) != failover.Kubelets || failover.LevelOf(to) == failover.Kubelets {
		return
	}
	unfinished := b.State.Cluster.Status.Rollout
	var behind []string
	for _, n := range b.State.Cluster.Status.Nodes.Items {
		lacksFirstStep := b.configured || unfinished != nil && slices.Contains(unfinished.Remaining, n.Name)
		if n.Ready && lacksFirstStep && !b.members[n.Name] && !b.hostNamed(n.Name).Absent {
			behind = append(behind, n.Name)
		}
	}
	if len(behind) > 0 {
		failover.Hold(to)
		b.skip("the change of failover stops halfway", "the kubelets and the grace period change in turn, and this run does not reach "+
			report.Names(behind, report.Most), "on each of them: hactl node refresh", "then apply the file again")
	}
}
