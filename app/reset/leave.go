package reset

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
)

// leave stops the API server after its clients, and the address of kube-vip, have moved to other hosts.
// It cannot refuse, because the guards of a reset have all passed by then.
func (r *resetter) leave(ctx context.Context, node staticpods.Node) error {
	mover := &restart.Restarter{
		Node: node, Healthy: r.Healthy, Now: r.Now, AllowOutage: true,
		API: func(url string) kube.API { return r.DialAPI(r.Host, url, app.AdminKubeconfigs) },
	}
	mover.Hostname, _ = r.Hostname() // the Node's name is usually enough
	if err := mover.MoveAddress(ctx); err != nil {
		return err
	}
	return restart.Leave(ctx, node)
}
