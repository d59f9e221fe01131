package drain

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// peerPatience is how long a kubelet's drain waits for the first sign of a replacement. It cannot see
// whether any node would take one.
const peerPatience = 30 * time.Second

// eviction empties a cordoned node in rounds.
type eviction struct {
	Node
	found *finding
	// leaves has the pods that were on the node once it was cordoned. A later one has come despite the
	// cordon, and so would its replacement.
	leaves map[types.UID]bool
	// scouted has the time at which the first ready pod of a workload was evicted.
	scouted map[*group]time.Time

	// staying are the other pods of the node in the last round, and returned those of them that came later.
	staying, returned []*corev1.Pod
	// fixes belong to the status of the last round.
	fixes []faults.Action
	// refused are the pods that budgets have kept in the last round that the time limit has not cut short.
	refused []refusedPod
	// held is a workload whose last ready pod has stayed in that round, or nil.
	held *group
}

func newEviction(ctx context.Context, n Node, found *finding) (*eviction, error) {
	pods, err := podsOn(ctx, kube.Patient(n.API, readPatience), n.Name)
	if err != nil {
		return nil, err
	}
	e := &eviction{Node: n, found: found, leaves: map[types.UID]bool{}, scouted: map[*group]time.Time{}}
	for i := range pods {
		e.leaves[pods[i].UID] = !found.keeps(&pods[i])
	}
	return e, nil
}

// round evicts the pods that may go now. It is a check: met when none is left.
func (e *eviction) round(ctx context.Context) (bool, string, error) {
	left, err := e.left(ctx)
	if err != nil || len(left) == 0 {
		return retried(err)
	}
	status := "still ending: " + list(left)
	e.fixes = []faults.Action{
		faults.AnyControlPlane.Run("see why a pod does not end", "kubectl describe pod -n "+left[0].Namespace+" "+left[0].Name),
	}
	due, held, err := e.choose(ctx, left)
	if err != nil {
		return retried(err)
	}
	var refused []refusedPod
	if held != nil {
		status = e.whyHeld(ctx, held)
		e.fixes = []faults.Action{
			faults.AnyControlPlane.Run("see why", describe(held.Workload)),
			exceptFor(e.found.Drain, held.Workload, nodeinfo.MayGoDown),
			faults.Say(regardless),
		}
	}
	for _, p := range due {
		err := e.evict(ctx, p)
		switch {
		case err == nil, apierrors.IsNotFound(err), apierrors.IsConflict(err):
			if g := e.groupOf(p); g != nil && ready(p) && e.scouted[g].IsZero() {
				e.scouted[g] = time.Now()
			}
		case e.found.refusedByBudget(p, err):
			status = name(p) + ": " + budget(err)
			refused = append(refused, refusedPod{p, budget(err)})
		case apierrors.IsTooManyRequests(err):
			status = name(p) + ": " + budget(err)
			e.fixes = []faults.Action{faults.AnyControlPlane.Run("see whether the control plane works", "hactl status")}
		case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
			status = name(p) + " ends with its namespace, which is being deleted"
		case kube.Temporary(err):
			status = name(p) + ": " + textfile.Foreign(err.Error())
			e.fixes = []faults.Action{
				faults.AnyControlPlane.Run("if a webhook fails, bring its server back", "kubectl get validatingwebhookconfigurations"),
			}
		default:
			return false, "", fmt.Errorf("evict %s: %w", name(p), err)
		}
	}
	if ctx.Err() == nil {
		e.refused = refused
		e.held = held
	}
	return false, status, nil
}

// left returns the pods that have yet to leave.
func (e *eviction) left(ctx context.Context) (left []*corev1.Pod, _ error) {
	pods, err := podsOn(ctx, e.API, e.Name)
	e.staying, e.returned = nil, nil
	for i := range pods {
		p := &pods[i]
		// The scheduler may have chosen the node just before the cordon.
		late := !toleratesCordon(p) && !e.hasReturned(p)
		switch {
		case e.found.keeps(p):
			e.staying = append(e.staying, p)
		case e.leaves[p.UID] || late:
			e.leaves[p.UID], left = true, append(left, p)
		default:
			e.staying, e.returned = append(e.staying, p), append(e.returned, p)
		}
	}
	return left, err
}

// hasReturned reports whether a new pod replaces one that the survey has found on the node.
func (e *eviction) hasReturned(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	return owner != nil && slices.ContainsFunc(e.found.pods, func(old *corev1.Pod) bool {
		previous := metav1.GetControllerOf(old)
		return previous != nil && previous.UID == owner.UID
	})
}

func (e *eviction) groupOf(p *corev1.Pod) *group {
	owner, _ := ownerOf(p)
	return e.found.groupOf[owner.Title()]
}

// whyHeld quotes the scheduler or the kubelet on the replacement that a workload waits for.
func (e *eviction) whyHeld(ctx context.Context, g *group) string {
	status := textfile.Foreign(g.Title()) + " has no ready pod on another node yet, so its last one stays"
	if e.found.Partial {
		return status
	}
	_ = g.controller.eachPod(ctx, e.API, func(p *corev1.Pod) bool { // the reason is only a hint
		if !e.leaves[p.UID] {
			status += "; " + whyNotReady(p)
		}
		return e.leaves[p.UID]
	})
	return status
}

// evict passes a budget only for a workload that is named for that.
func (e *eviction) evict(ctx context.Context, p *corev1.Pod) error {
	err := e.API.Evict(ctx, p)
	if e.found.refusedByBudget(p, err) && e.found.subjectOf(p).Allows.Has(nodeinfo.IgnoreBudget) {
		return e.API.Delete(ctx, p)
	}
	return err
}

// mayScout is false while a pod is missing that an earlier drain of this node has sent ahead.
func (e *eviction) mayScout(g *group) bool {
	owed := e.found.owed.Workloads[indexOf(e.found.owed.Workloads, g.Workload)]
	return e.scouted[g].IsZero() && g.Ready >= min(owed.Ready, g.Desired)
}

// choose returns the pods to evict now. While some workload has no ready pod elsewhere, it returns only
// one pod of each such workload, so that no other takes its room, and it returns one of these workloads.
func (e *eviction) choose(ctx context.Context, left []*corev1.Pod) (due []*corev1.Pod, held *group, _ error) {
	left = slices.DeleteFunc(slices.Clone(left), func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	for _, g := range e.found.groups {
		var serving, idle []*corev1.Pod
		for _, p := range left {
			switch {
			case e.groupOf(p) != g:
			case !ready(p):
				idle = append(idle, p)
			case p.UID == g.pods[0].UID: // which another node would take
				serving = slices.Insert(serving, 0, p)
			default:
				serving = append(serving, p)
			}
		}
		if len(serving) == 0 {
			continue
		}
		exposed, err := e.needsItsPods(ctx, g, serving[0])
		if err != nil {
			return nil, nil, err
		}
		if !exposed {
			continue
		}
		held, due = g, append(due, idle...)
		if len(serving) > 1 && e.mayScout(g) {
			due = append(due, serving[0])
		}
	}
	if held == nil {
		return left, nil, nil
	}
	return due, held, nil
}

// needsItsPods reports whether a workload that is to stay available has no ready pod besides those that leave.
func (e *eviction) needsItsPods(ctx context.Context, g *group, one *corev1.Pod) (bool, error) {
	if e.AllowDisruption || !guarded(g.Workload) {
		return false, nil
	}
	if !e.found.Partial {
		n, err := g.controller.serving(ctx, e.API, 1, func(p *corev1.Pod) bool { return !e.leaves[p.UID] })
		return n == 0, err
	}
	others, err := e.peersOf(ctx, one)
	if err != nil || !others.served || others.ready {
		return false, err
	}
	began := e.scouted[g]
	if began.IsZero() || others.starting || time.Since(began) < peerPatience {
		return true, nil
	}
	workflow.Warn(ctx, g.Title()+" will be down: no other node has taken its pod")
	g.Movable = 0
	return false, nil
}
