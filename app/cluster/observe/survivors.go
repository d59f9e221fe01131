package observe

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// listLimit is how long a recovery waits for a list of snapshots, whose bucket may have been hit by the same disaster.
const listLimit = time.Minute

// addSurvivors adds how far the data of the members without a quorum reaches, and what it is compared with. A recovery
// does without whatever cannot be read, and says so.
func addSurvivors(ctx context.Context, f *fleet.Fleet, s *spec.Spec, state *view.State) {
	survivors := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool {
		facts := state.Hosts[h.Name]
		if facts == nil || h.Role.Untrusted() {
			return true
		}
		return !facts.Etcd.HasData || facts.Etcd.Quorum || facts.Etcd.Recovering
	})
	if len(survivors) == 0 {
		return
	}
	var others sync.WaitGroup
	others.Go(func() { addSnapshots(ctx, f, s, state) })
	others.Go(func() { addWorkersPods(ctx, f, state) })
	fleet.Each(survivors, func(h *fleet.Host) {
		if more, err := fleet.Ask[nodeinfo.Facts](ctx, h, "node", "facts", "--etcd-data"); err == nil {
			state.Hosts[h.Name].Etcd.Extent = more.Etcd.Extent
		}
	})
	others.Wait()
}

// addSnapshots asks the hosts from which a recovery could get them.
func addSnapshots(ctx context.Context, f *fleet.Fleet, s *spec.Spec, state *view.State) {
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	keepers := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Role.Untrusted() || h.Absent })
	var problems failure.List
	for _, found := range Snapshots(ctx, keepers, s, &problems) {
		state.Snapshots = append(state.Snapshots, found.Stored)
	}
	state.Unlisted = problems.Err()
}

func addWorkersPods(ctx context.Context, f *fleet.Fleet, state *view.State) {
	fleet.Each(slices.Concat(f.Hosts, f.Plain), func(h *fleet.Host) {
		if facts := state.Hosts[h.Name]; h.Role == spec.Worker && facts.Joined() && facts.Pods == nil {
			facts.Pods = runningPods(ctx, h)
		}
	})
}
