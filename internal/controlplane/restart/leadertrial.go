package restart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// A controller manager or scheduler that only follows is healthy even with settings that end a leader, and
// nothing can choose the next leader. So some leader must work before and after each node's change, and
// before the last node with the previous settings, that must be another node's.
const (
	// tenure is how long a leader must have renewed its Lease. It builds its controllers in that time.
	tenure = 8 * time.Second
	// vacancy is the time after which a Lease that nobody renews or takes is no longer in use.
	vacancy = 30 * time.Second
	// election is the longest pause between two attempts of a follower: 2.2 times its retry period of 2 s (client-go v0.37,
	// tools/leaderelection, JitterFactor), and a margin.
	election = 5 * time.Second
	// mostYields is how often a leader restarts to lose an election.
	mostYields = 3
)

var errIdle = errors.New("its leader does no work")

// leaderTrial judges the leaders of one component.
type leaderTrial struct {
	r         *Restarter
	api       kube.API
	component string

	// holder has had the Lease since seen; transitions is the Lease's count of its holders.
	holder      string
	seen        time.Time
	transitions int32
	// crashed says that this node's component has ended during the last wait.
	crashed bool
	// failed is why the leaders of other nodes cannot be relied on.
	failed error
}

// leadersToTry returns the components of these manifests whose leaders work, and so have to after the
// change. It changes no manifest.
func (r *Restarter) leadersToTry(ctx context.Context, cl *cluster, manifests map[string][]byte) (components []string, _ error) {
	var trials, last []*leaderTrial
	for _, component := range leading {
		if manifests[component] == nil || cl.any() == nil {
			continue
		}
		lease := leaseOf(ctx, cl.any(), component)
		if lease == nil || lease.Spec.RenewTime == nil {
			continue
		}
		if Interrupted(ctx, r.Host, component) {
			components = append(components, component)
			continue
		}
		t := &leaderTrial{r: r, api: cl.any(), component: component}
		if r.runningID(ctx, component) == "" {
			continue
		}
		t.failed = t.awaitWork(ctx, vacancy)
		if t.crashed || errors.Is(t.failed, errIdle) { // the change may be what mends it
			continue
		}
		if t.failed == nil && t.isLastOfItsKind(ctx) {
			last = append(last, t)
		}
		trials, components = append(trials, t), append(components, component)
	}
	if r.AllowOutage || !slices.ContainsFunc(trials, func(t *leaderTrial) bool { return t.failed != nil }) {
		r.yield(ctx, cl, last)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for _, t := range trials {
		if t.failed != nil && !r.AllowOutage {
			workflow.WarnAs(ctx, nodeinfo.WarnDisproved, "this node keeps its "+t.component)
			return nil, faults.CodeFailed.Fault("the "+t.component+" of the other control planes fails as the leader", t.failed).With(
				faults.AnyControlPlane.Run("see why", "kubectl -n kube-system logs --previous --prefix --ignore-errors -l component="+t.component),
				faults.Say("correct or take back their change; to try this node's all the same: "+r.AllowFlag))
		}
	}
	return components, nil
}

// tryLeaders returns a fault unless each of these components has a leader that works.
func (r *Restarter) tryLeaders(ctx context.Context, components []string) error {
	for _, component := range components {
		t := &leaderTrial{r: r, api: r.API(staticpods.ServerURL(ctx, r.Host)), component: component}
		err := t.awaitWork(ctx, r.Timeouts.ControlPlane)
		if err != nil {
			return faults.CodeFailed.Fault("the new "+component+" fails as the leader", err, "correct its settings")
		}
	}
	return nil
}

// isLastOfItsKind reports whether other control planes have the component, but none runs it as this one does.
func (t *leaderTrial) isLastOfItsKind(ctx context.Context) bool {
	pods, _ := roster.Pods(ctx, t.api, t.component) // without them, the trial after the change remains
	own := slices.IndexFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == t.r.Name })
	return own >= 0 && len(pods) > 1 && !slices.ContainsFunc(pods, func(p corev1.Pod) bool {
		return p.Spec.NodeName != t.r.Name && equality.Semantic.DeepEqual(p.Spec.Containers, pods[own].Spec.Containers)
	})
}

// yield restarts this node's components as they are, until others lead and work. If no other one stands
// for election, that proves nothing against the change.
func (r *Restarter) yield(ctx context.Context, cl *cluster, trials []*leaderTrial) {
	for range mostYields {
		trials = slices.DeleteFunc(trials, func(t *leaderTrial) bool { return t.failed != nil || !r.mayLead(ctx, t.api, t.component) })
		if len(trials) == 0 {
			return
		}
		var components []string
		for _, t := range trials {
			components = append(components, t.component)
		}
		err := r.cycle(ctx, cl, components, func(ctx context.Context, _ *downtime) error {
			return awaitElections(ctx, cl.any(), components)
		})
		for _, t := range trials {
			if t.failed = err; err == nil {
				t.failed = t.awaitSuccessor(ctx)
			}
		}
	}
}

// awaitElections gives the followers time to take the Leases. A component that starts tries at once, and would win.
func awaitElections(ctx context.Context, api kube.API, components []string) error {
	isVacant := func(component string) bool {
		l := leaseOf(ctx, api, component)
		return l == nil || holderOf(l) == ""
	}
	_ = wait.For(ctx, election, wait.Condition{
		What: "other control planes take the lead",
		Check: func(context.Context) (bool, string, error) {
			return !slices.ContainsFunc(components, isVacant), "", nil
		},
	})
	return context.Cause(ctx)
}

// awaitSuccessor waits until a leader works again after this node's has ended.
func (t *leaderTrial) awaitSuccessor(ctx context.Context) error {
	before := t.transitions
	if err := t.awaitWork(ctx, t.r.Timeouts.ControlPlane); err != nil {
		return err
	}
	if t.transitions > before+1 && t.r.mayLead(ctx, t.api, t.component) {
		return errors.New("the new " + t.component + " exited after becoming leader")
	}
	return nil
}

// awaitWork waits until one process has led for its tenure and has then done a chore, for which it has
// this much time.
func (t *leaderTrial) awaitWork(ctx context.Context, patience time.Duration) error {
	own := t.r.runningID(ctx, t.component)
	work := &chore{api: t.api, component: t.component, node: t.r.Name}
	defer work.withdraw(ctx)
	t.seen = t.r.now()
	check := func(ctx context.Context) (bool, string, error) {
		lease := leaseOf(ctx, t.api, t.component)
		if lease == nil || lease.Spec.RenewTime == nil || lease.Spec.AcquireTime == nil {
			return false, "its Lease cannot be read", nil
		}
		if holderOf(lease) != t.holder {
			t.holder, t.seen = holderOf(lease), t.r.now()
			work.withdraw(ctx)
		}
		t.transitions = *cmp.Or(lease.Spec.LeaseTransitions, new(int32))
		err := t.ownEnd(ctx, own)
		if err != nil {
			return false, "", err
		}
		settled := lease.Spec.RenewTime.Sub(lease.Spec.AcquireTime.Time) >= tenure
		if !settled && t.r.now().Sub(t.seen) < vacancy {
			return false, "no leader has lasted for " + tenure.String(), nil
		}
		if work.isDone(ctx) {
			return true, "", nil
		}
		if !work.posted.IsZero() && time.Since(work.posted) > patience {
			return false, "", errIdle
		}
		return false, errIdle.Error(), nil
	}
	limit := t.r.Timeouts.ControlPlane + vacancy
	return wait.For(ctx, limit, wait.Condition{What: "the leader of " + t.component + " works", Check: check})
}

// ownEnd returns the last words of this node's component if it has ended since the wait began, or was not
// running then.
func (t *leaderTrial) ownEnd(ctx context.Context, id string) error {
	list, _ := t.r.containers(ctx, t.component) // the next round asks again
	for i, c := range list {
		if c.State == cri.Exited && (c.ID == id || i == 0) {
			t.crashed = true
			return fmt.Errorf("it ended with code %d%s", c.ExitCode, crashlog.Tail(crashlog.LastWords(ctx, t.r.Runtime, c)))
		}
	}
	return nil
}

// runningID returns the ID of a component's container, "" if none runs.
func (r *Restarter) runningID(ctx context.Context, component string) string {
	list, _ := r.containers(ctx, component)
	if len(list) == 0 || list[0].State != cri.Running {
		return ""
	}
	return list[0].ID
}
