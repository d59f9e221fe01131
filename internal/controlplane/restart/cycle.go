package restart

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// downtime is the components of this node that are stopped, in the order in which their successors have to work.
type downtime struct {
	list []*stopped
	// replaced are those that have got another manifest.
	replaced []string
	// show lets clients connect to the API server again, and must be called.
	show func()
}

// rounds returns groups of components as they restart. They restart together if the other control planes take over.
// Otherwise they take turns, because clients wait for this node, and each further start would delay it.
func (c *cluster) rounds(groups ...[]string) [][]string {
	if c.api == nil || c.clientsWait {
		return groups
	}
	return [][]string{slices.Concat(groups...)}
}

// cycle ends components, and waits until their successors work. If meanwhile is set, none of those starts until it has
// returned. If clients use one of the components, the node holds the turn throughout.
func (r *Restarter) cycle(ctx context.Context, cl *cluster, components []string, meanwhile func(context.Context, *downtime) error) error {
	if serves(components) {
		held, end, err := r.takeTurn(ctx, cl, slices.Contains(components, etcdPod))
		if err != nil {
			return err
		}
		defer end()
		ctx = held
	}
	// A running kubelet would start the earlier pods again. One that is only paused comes back if hactl is killed: after
	// 10 s with the usual unit. Nothing depends on how long it stays away.
	if meanwhile != nil {
		if err := r.Host.Services().Pause(ctx, config.KubeletUnit); err != nil {
			return err
		}
	}
	down, failed := r.stopAll(ctx, cl, components)
	defer down.show()
	if meanwhile != nil {
		if failed == nil {
			failed = meanwhile(ctx, down)
		}
		if err := r.resume(ctx, down); err != nil {
			return cmp.Or(failed, err)
		}
	}
	// Also after a failure: a rollback must not take a component that is starting for one that is broken.
	return cmp.Or(failed, r.follow(ctx, cl, down))
}

// stopAll ends components, those first that need the others. That includes a leader whose API server ends: it would
// exit, and nobody would do its work until its Lease ends. Its successor is a follower, which can wait.
func (r *Restarter) stopAll(ctx context.Context, cl *cluster, components []string) (*downtime, error) {
	down := &downtime{show: func() {}}
	add := func(s *stopped, err error) error {
		if err == nil {
			down.list = slices.Insert(down.list, 0, s)
		}
		return err
	}
	for _, c := range leading {
		if slices.Contains(components, c) || serves(components) && cl.api != nil && r.mayLead(ctx, cl.api, c) {
			if err := add(r.stopLeader(ctx, cl, c)); err != nil {
				return down, err
			}
		}
	}
	if !serves(components) {
		return down, nil
	}
	withEtcd := slices.Contains(components, etcdPod)
	if len(down.list) > 0 && cl.api != nil { // another control plane may have failed meanwhile, even by taking the lead
		if err := r.mayStop(ctx, r.survey(ctx), withEtcd); err != nil {
			return down, err
		}
	}
	if err := add(r.stop(ctx, cl, apiServer)); err != nil || !withEtcd {
		return down, err
	}
	// Without the API server, nobody writes to the member that gives up the leadership.
	if err := r.moveLeader(ctx); err != nil {
		workflow.Report(ctx, "etcd elects a new leader: "+err.Error())
	}
	down.show = sync.OnceFunc(r.hide(ctx))
	return down, add(r.stop(ctx, cl, etcdPod))
}

// rewriting returns the function for cycle that replaces manifests in an order, each by one rename. It is nil for none.
func (r *Restarter) rewriting(order []string, manifests map[string][]byte) func(context.Context, *downtime) error {
	if len(manifests) == 0 {
		return nil
	}
	return func(ctx context.Context, down *downtime) error {
		for _, c := range order {
			if manifests[c] == nil {
				continue
			}
			if err := r.Host.WriteFile(ctx, staticpod.Path(config.ManifestsDir, c), manifests[c], 0o600); err != nil {
				return err
			}
			down.replaced = append(down.replaced, c)
		}
		return nil
	}
}

// resume makes the kubelet start the stopped components. That takes a restart: one that is back already would let the
// new pods wait for 10 to 15 s (kubernetes v1.37, pkg/kubelet/pod_workers.go, completeWork). Such a kubelet may also
// start the earlier pods until its last moment.
func (r *Restarter) resume(ctx context.Context, down *downtime) error {
	err := r.endEarlier(ctx, down)
	if err := cmp.Or(r.Host.Services().Restart(context.WithoutCancel(ctx), config.KubeletUnit), err); err != nil {
		return err
	}
	return r.endEarlier(ctx, down)
}

// endEarlier ends the pods of the manifests that were replaced.
func (r *Restarter) endEarlier(ctx context.Context, down *downtime) error {
	for _, s := range down.list {
		if !slices.Contains(down.replaced, s.name) {
			continue
		}
		s.changed = r.now()
		pods, err := r.Pods(ctx, s.name)
		if err != nil {
			return err
		}
		pods = slices.DeleteFunc(pods, func(p cri.Sandbox) bool { return !slices.Contains(s.pods, p.PodUID) })
		if err := r.End(ctx, grace, pods...); err != nil {
			return err
		}
	}
	return nil
}

// follow waits until the successors of stopped components work. Clients reach the API server again when the first does.
func (r *Restarter) follow(ctx context.Context, cl *cluster, down *downtime) error {
	for i, s := range down.list {
		if i > 0 {
			if err := r.forgive(ctx, s); err != nil {
				return err
			}
		}
		if err := r.started(ctx, cl, s); err != nil {
			return err
		}
		down.show()
	}
	for _, s := range down.list {
		if s.led {
			awaitNextLeader(ctx, cl.any(), s.name)
		}
	}
	return context.Cause(ctx)
}

// forgive gives a component a fresh start if it has exited, perhaps only because it had to wait for another one.
// Otherwise the kubelet would back off.
func (r *Restarter) forgive(ctx context.Context, s *stopped) error {
	if c, found := crashlog.Newest(ctx, r.Runtime, s.name); !found || c.State != cri.Exited {
		return nil
	}
	return r.Recreate(ctx, s.name, grace)
}
