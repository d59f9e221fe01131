package status

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/drain"
)

// workloadState is what shows, without a change, that pods do not work.
type workloadState struct {
	findings []phases.Finding
	// shortages is the advice for disks that fill up.
	shortages []nodeinfo.Action
	// late says that time ran out before the pods were read.
	late bool
}

func readWorkloads(ctx context.Context, api kube.API, nodes []health.Node, now time.Time, limit time.Duration) (w workloadState) {
	var ready []string
	for _, n := range nodes {
		if n.Ready {
			ready = append(ready, n.Name)
		}
	}
	var pods, pressed []phases.Finding
	var reading sync.WaitGroup
	reading.Go(func() {
		pods = check.FailingPods(ctx, api, now)
		w.late = ctx.Err() != nil
	})
	reading.Go(func() { pressed, w.shortages = pressure(ctx, api, now, limit) })
	kubelets := check.UnreachableKubelets(ctx, api, ready, limit)
	reading.Wait()
	w.findings = slices.Concat(pressed, pods, kubelets)
	return w
}

func awaitedNodes(ctx context.Context, api kube.API) (nodes []string) {
	drains, _ := drain.Remembered(ctx, api) // each drain asks again, and fails without an answer
	for _, d := range drains {
		nodes = append(nodes, d.Node)
	}
	return nodes
}
