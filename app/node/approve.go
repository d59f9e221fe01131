package node

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/identity"
)

// Approve approves and denies the certificates of nodes that join, until ctx ends. It runs
// on a control plane.
func Approve(ctx context.Context, a *app.App, notify func(workflow.Event)) (*lb.SyncResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	own, err := m.OwnServer(ctx)
	if err != nil {
		return nil, err
	}
	if own == "" {
		return nil, faults.CodeUsage.Fault("this node is not a control plane", nil, "run it on a control plane")
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	api := m.DialAPI(m.Host, own, app.AdminKubeconfigs)
	approver := identity.Approver{
		API: api, Node: names[0], Now: m.Now,
		Strict:   func(ctx context.Context) (bool, error) { return app.StrictIdentity(ctx, api) },
		Hardened: func(ctx context.Context) (*config.Cluster, error) { return app.HardenedCluster(ctx, api) },
		Report: func(kind workflow.Kind, text string) {
			notify(workflow.Event{Phase: "approver", Title: "approve the certificates of new nodes", Kind: kind, At: m.Now(), Reason: text})
		},
	}
	return &lb.SyncResult{}, approver.Run(jobstatus.Track(ctx, m.Host, identity.Unit, m.Now))
}
