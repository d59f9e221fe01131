// Package drain moves the pods of a node to other nodes before the node is changed. It first asks
// whether they can come back, and never evicts the last ready pod of a workload that can do better.
package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Node is a node to drain. The kubelet's credentials are enough for its own node
// (k8s.io/kubernetes v1.37, plugin/pkg/admission/noderestriction), but answer only some questions.
type Node struct {
	API  kube.API
	Name string
	// Limit is how long the pods may take to end, and then their volumes and replacements to follow.
	Limit time.Duration
	Consent
	// Remember makes later drains wait for this node's workloads, until Await has seen them back.
	Remember bool
}

// Consent is what the operator accepts.
type Consent struct {
	// AllowDisruption evicts pods even if their workloads go down, and waits for no replacement.
	// Disruption budgets still hold.
	AllowDisruption bool
	// EvictUnmanaged evicts pods that nothing would create again.
	EvictUnmanaged bool
	// Exceptions are for single workloads, such as "db/postgres=ignore-budget ci=may-go-down,not-awaited".
	Exceptions string
}

// Evict makes the node unschedulable and evicts its pods, which deletes their emptyDir volumes. It
// waits until they have ended and their volumes are detached. Static pods and those of DaemonSets
// stay. What Refusal refuses is refused before anything is changed. On any error, the node becomes
// schedulable again.
func (n Node) Evict(ctx context.Context) error { return n.EvictBeforeRemoval(ctx, nil) }

// EvictBeforeRemoval is Evict while some nodes are about to leave the cluster. It cordons them all
// before the first eviction, and lifts these cordons after an error. If this node is one of them, it
// also waits until the pods run elsewhere.
func (n Node) EvictBeforeRemoval(ctx context.Context, leaving []string) error {
	a, err := newAwaiter(ctx, n.API, n.Limit, n.Consent)
	if err != nil {
		return err
	}
	found, err := n.ask(ctx, a, leaving)
	if err != nil {
		return err
	}
	for _, line := range Consequences(found.Drain) {
		workflow.Warn(ctx, line)
	}
	found.owed = withEarlier(found.Drain, a.remembered)
	if n.remembers(found) {
		err = remember(ctx, a.api, found.owed)
	}
	if err != nil {
		return err
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(append([]string{n.Name}, leaving...))))
	err = n.cordonAll(ctx, nodes)
	if err == nil {
		err = n.move(ctx, a, found)
	}
	if err == nil {
		return nil
	}
	for _, name := range nodes {
		err = errors.Join(err, Node{API: n.API, Name: name}.Undo(context.WithoutCancel(ctx)))
	}
	return err
}

func (n Node) remembers(found *finding) bool {
	return n.Remember && !n.AllowDisruption && !found.Partial
}

// ask returns the survey of the node once it may be drained.
func (n Node) ask(ctx context.Context, a *awaiter, leaving []string) (*finding, error) {
	survey := func() (*finding, error) {
		found, err := newSurveyor(n.API, leaving, a.exceptions.given).survey(ctx, n.Name)
		if err != nil {
			return nil, err
		}
		fault := Refusal(found.Drain, n.Consent)
		if fault != nil {
			return nil, fault
		}
		return found, nil
	}
	found, err := survey()
	if err == nil {
		err = a.awaitEarlier(ctx, found.Drain)
	}
	if err == nil {
		err = a.awaitOtherDaemons(ctx, found.Drain)
	}
	if err == nil && len(a.remembered) > 0 { // pods may have come while it waited
		return survey()
	}
	return found, err
}

// move empties the cordoned node.
func (n Node) move(ctx context.Context, a *awaiter, found *finding) error {
	e, err := newEviction(ctx, n, found)
	if err != nil {
		return err
	}
	err = wait.For(ctx, n.Limit, wait.Condition{What: "the pods of this node have ended", Check: e.round})
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		what := fmt.Sprintf("could not evict all pods within %s", n.Limit)
		why, fixes := timeout.Last, e.fixes
		if len(e.refused) > 0 {
			why, fixes = e.explainRefusals(ctx)
		}
		why, fixes = e.blameDownNode(ctx, why, fixes)
		return faults.CodeTimeout.Fault(what, errors.New(why)).With(slices.Insert(fixes, min(1, len(fixes)), faults.Say(moreTime))...)
	}
	if err != nil {
		return err
	}
	if len(e.returned) > 0 {
		workflow.Warn(ctx, "these pods have come to "+n.Name+" despite its cordon, and stay: "+list(e.returned))
	}
	if n.AllowDisruption {
		return nil
	}
	if err := e.awaitDetached(ctx); err != nil || !found.Leaves {
		return err
	}
	// Pods that are spread over nodes may find no place until this Node is deleted.
	now := found.owed
	now.Workloads = slices.DeleteFunc(slices.Clone(now.Workloads), func(w nodeinfo.Workload) bool { return w.Spread })
	err = a.awaitDrain(ctx, now)
	if err == nil && n.remembers(found) && len(now.Workloads) == len(found.owed.Workloads) {
		return forget(ctx, a.api, n.Name)
	}
	return err
}
