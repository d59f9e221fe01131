package reset

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/node/reset"
)

// forcedLimit is how long a reset with --force looks for a reason to warn. Recoveries wait for it.
const forcedLimit = 3 * time.Second

// stopsServing reports whether a phase ends this node's API server or its load balancer.
func stopsServing(phase string) bool {
	return slices.Contains([]string{member.RemovePhase().Name, loadbalancer.RemovePhase().Name, reset.Phase().Name}, phase)
}

// checkOutage refuses to take the API from the other control planes. The last one may go, which ends the
// cluster. The phase that removes the member asks about etcd.
func (r *resetter) checkOutage(ctx context.Context, notify func(workflow.Event)) error {
	c := r.in.Config
	stopsNothing := len(r.in.Only) > 0 && !slices.ContainsFunc(r.in.Only, stopsServing)
	if stopsNothing || staticpods.ServerURL(ctx, r.Host) == "" {
		return nil
	}
	if c.Force {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, forcedLimit)
		defer cancel()
	}
	restarter, err := r.Restarter(ctx, c.CertificatesDir, false)
	if err != nil {
		return nil // the phases report what is wrong with this machine
	}
	node := restarter.Dependencies(ctx)
	servers := node.FindServers(ctx)
	if !node.HasOthers(servers) {
		return nil
	}
	r.others = others{servers: node.OtherURLs(servers), ready: servers.Other}
	verdict := node.Judge(ctx, servers, survival.Loss{Host: node.Name, Parts: survival.APIServer | survival.Balancer})
	reason := textfile.Foreign(verdict.Why)
	switch {
	case verdict.Answer == survival.Yes || ctx.Err() != nil:
	case !verdict.Refuses():
		notify(r.Warning(reason + ", so clients may lose the API"))
	case c.Force:
		notify(r.Warning("--force: " + reason + ", so clients lose the API"))
	default:
		return faults.CodeUnsafe.Fault("clients would lose the API without "+node.Name, errors.New(reason), verdict.Fixes...).With(
			faults.Here.Run("to reset all the same", "hactl reset --force"))
	}
	return nil
}
