package repair

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// DiagnoseHost returns the damage that Examine reports of a host, and spares tests its other questions.
func DiagnoseHost(ctx context.Context, a *app.App) []nodeinfo.Damage {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	list, _ := newSession(ctx, a, m, Input{Scope: nodeinfo.ScopeHost}).diagnoseForCluster(ctx)
	return list
}
