package upgrade

import (
	"cmp"
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Refresh gives this node the configuration that the cluster has.
func Refresh(ctx context.Context, a *app.App, in ReconfigureInput, title func(string), notify func(workflow.Event)) (*ReconfigureResult, error) {
	x, err := begin(ctx, a, "hactl node refresh", in, output{title, notify})
	if err != nil {
		return nil, err
	}
	defer x.close()
	p, err := x.published(ctx)
	if err != nil {
		return nil, err
	}
	begun, unreadable := rollout.Begun(ctx, x.m.Host)
	r, err := x.refresh(ctx, in, p)
	if err != nil {
		return r, err
	}
	mayResume := unreadable != nil || len(begun) > 0
	r.Untouched = !in.DryRun && !mayResume && x.hasOnlyFollowed() && x.hasCurrentServices(ctx)
	x.updateServices(ctx)
	return r, nil
}

// hasOnlyFollowed reports whether this run is the one that has given the node the configuration, and has had nothing to
// change for that but records and the modes of files.
func (x *session) hasOnlyFollowed() bool {
	followed := rollout.FollowedPhase().Name
	harmless := []string{followed, hardenKubeletPhase().Name, endPhase().Name}
	for _, p := range slices.Concat(checkPhases(), beginPhases()) {
		harmless = append(harmless, p.Name)
	}
	hasChanged := slices.ContainsFunc(x.worked, func(name string) bool { return !slices.Contains(harmless, name) })
	return slices.Contains(x.worked, followed) && !hasChanged
}

// hasCurrentServices reports whether no service gets another hactl. The kubelet may depend on one, the local balancer.
func (x *session) hasCurrentServices(ctx context.Context) bool {
	own, err := units.ListOwn(ctx, x.m.Host)
	runsCopy := slices.ContainsFunc(own, func(o units.Own) bool { return o.Program == units.Program })
	return err == nil && (!runsCopy || units.ProgramIsCurrent(ctx, x.m.Host))
}

// updateServices gives the services the hactl that has just changed this node, so that no timer
// of an older one acts on its files.
func (x *session) updateServices(ctx context.Context) {
	if err := x.m.UpdateServices(ctx, app.OnlyWarnings(x.notify)); err != nil {
		x.notify(x.m.Warning("the services are not updated: " + err.Error() + "; run: hactl services update"))
	}
}

func (x *session) refresh(ctx context.Context, in ReconfigureInput, p *rollout.Published) (*ReconfigureResult, error) {
	cluster, err := fetchCluster(ctx, x.m, p.API, apiLimit(), x.notify)
	if err != nil {
		return nil, err
	}
	s, err := x.rolloutTasks(ctx, in, target{cluster: cluster}, p)
	if err != nil {
		return nil, err
	}
	if !s.pods.Worker { // a worker may not read the configuration of kube-proxy
		whole := *s.publish.Cluster
		whole.KubeProxy, whole.KubeProxyGiven = s.addons.Cluster.KubeProxy, s.addons.Cluster.KubeProxyGiven
		s.rollout.Config = &whole
	}
	if err := x.warnOverridden(s.kubeletFaults(ctx)); err != nil {
		return nil, err
	}
	return x.runRollout(ctx, refreshPhases(), s)
}

// Follow is Refresh for a timer. Nobody watches it, so it applies only a rollout that a control
// plane has signed and that is newer than what this node has. Any other gets a warning.
func Follow(ctx context.Context, a *app.App, notify func(workflow.Event)) error {
	out := eventsOnly(notify)
	if !rolloutDue(ctx, a, out) { // most runs end here, without taking the lock
		return nil
	}
	// The node runs, so its machine is good enough, whatever its user had to ignore.
	in := ReconfigureInput{IgnorePreflight: []string{"SystemVerification"}}
	x, err := begin(ctx, a, app.RenewalCommand, in, out)
	if err != nil {
		return err
	}
	defer x.close()
	p, err := x.published(ctx)
	if err != nil {
		return err
	}
	if due, err := x.due(ctx, p); !due {
		return err
	}
	_, err = x.refresh(ctx, in, p)
	return err
}

// rolloutDue reports whether Follow has a rollout to apply. A cluster that does not answer has none.
func rolloutDue(ctx context.Context, a *app.App, out output) bool {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	x, err := connect(ctx, a, m, "", out)
	if err != nil {
		return false
	}
	p, err := rollout.ReadPublished(ctx, m.API, wait.Busy)
	if err != nil {
		return false
	}
	due, err := x.due(ctx, p)
	if err != nil {
		out.notify(m.Warning("this node does not follow the cluster's configuration: " + err.Error() +
			"; if a cluster file lists this node, apply that again; otherwise check it with hactl diff, then run: hactl node refresh"))
	}
	return due
}

// due reports whether a timer may apply a rollout. The error says why it must not, although
// status lists this node as behind.
func (x *session) due(ctx context.Context, p *rollout.Published) (bool, error) {
	names, err := x.m.Names(ctx)
	if err != nil || p.Rollout.ID == "" {
		return false, err
	}
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: names[0]}}
	if err := x.m.API.Get(ctx, n); err != nil {
		return false, err
	}
	applied, err := rollout.ReadApplied(ctx, x.m.Host)
	if err != nil {
		return false, err
	}
	signed, err := p.Verify(ctx, x.m.Host, x.m.Now())
	if err == nil && signed.After(applied.Signed) && signed.After(n.CreationTimestamp.Time) {
		return slices.Contains(p.Rollout.Nodes, n.Name), nil
	}
	if len(p.Rollout.Remaining([]metav1.PartialObjectMetadata{{ObjectMeta: n.ObjectMeta}})) == 0 {
		return false, nil
	}
	return false, cmp.Or(err, errors.New("it is not newer than what this node has"))
}
