package observe

import (
	"context"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/report"
)

// watchLimit is how long one WatchNodes waits.
const watchLimit = 15 * time.Second

// WatchNodes lets a control plane wait for a while until some nodes are Ready, or the first few of many. It proves
// nothing, and only saves the statuses in between.
func WatchNodes(ctx context.Context, s *spec.Spec, via *fleet.Host, nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, watchLimit)
	defer cancel()
	args := []string{"wait", "--for=condition=Ready", "--timeout", watchLimit.String()}
	for _, name := range nodes[:min(len(nodes), report.Most)] {
		args = append(args, "node/"+name)
	}
	o := &observer{spec: s}
	_, _ = o.kubectl(ctx, via, args...)
}
