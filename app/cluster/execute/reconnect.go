package execute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// endpointLimit is how long load balancers may take to notice a recovered API server.
	endpointLimit = 2 * time.Minute
	// feedLimit is how long that server may fail to answer a question, and registerLimit how long a kubelet that
	// has started may take to create its Node.
	feedLimit     = 30 * time.Second
	registerLimit = 2 * time.Minute
)

// misses are the nodes that a recovery could not reconnect. They stop no other task, but the run does not end as done.
type misses struct {
	mu   sync.Mutex
	list []faults.Finding
	// shortfalls are the failures of other tasks that stop nothing.
	shortfalls []faults.Finding
}

func (m *misses) has(node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.list, func(f faults.Finding) bool { return f.Node == node })
}

// miss also warns at once, because the run may not reach its end.
func (x *executor) miss(node string, why error, fixes []string) {
	f := faults.Finding{
		Node: node, What: node + " is not reconnected, so it may remember other data", Why: why.Error(),
		Fix: faults.Words(fixes...),
	}
	x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: node, Reason: "it is not reconnected; " + fixes[0]})
	x.misses.mu.Lock()
	defer x.misses.mu.Unlock()
	x.misses.list = append(x.misses.list, f)
}

// fallShort records the failure of a task with a Shortfall, and warns of it at once.
func (x *executor) fallShort(t step.Task, fault *faults.Fault) {
	fixes := advice.Of(t.Host).Fixes(fault.Fixes).InWords().And(t.Shortfall.Fix.Texts()...)
	f := faults.Finding{Node: t.Host, What: t.Shortfall.What, Why: fault.Error(), Fix: fixes}
	x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: t.Host, Reason: f.What})
	x.misses.mu.Lock()
	defer x.misses.mu.Unlock()
	if !slices.ContainsFunc(x.misses.shortfalls, func(other faults.Finding) bool { return other.What == f.What }) {
		x.misses.shortfalls = append(x.misses.shortfalls, f)
	}
}

// withMisses adds them to the error of a run, or else to what its plan has skipped.
func (x *executor) withMisses(err error) error {
	all := slices.Concat(x.misses.list, x.misses.shortfalls)
	slices.SortStableFunc(all, func(a, b faults.Finding) int { return strings.Compare(a.Node, b.Node) })
	x.plan.Skipped = append(x.plan.Skipped, all...)
	fault, is := errors.AsType[*faults.Fault](err)
	if !is {
		return err
	}
	for _, f := range all {
		fault.Why = errors.Join(fault.Why, errors.New("also, "+f.What))
		fault.Fixes = fault.Fixes.And(f.Fix.Texts()...)
	}
	return err
}

// endpointWorks reports whether the nodes of a stage can reach the API. If not, they count as missed: a kubelet that
// restarts without it starts none of its pods again.
func (x *executor) endpointWorks(ctx context.Context, s step.Stage) bool {
	err := fleet.Retry(ctx, endpointLimit, func() (bool, error) {
		status, _, err := observe.Status(ctx, x.fleet.Select([]string{s.Via}))
		if err == nil && view.DeadEndpoint(status) != nil {
			dead := view.DeadEndpoint(status)[0]
			err = errors.New(dead.What + ": " + dead.Why)
		}
		if err != nil {
			x.progress(s.Via, "waiting: "+err.Error())
		}
		return err != nil, err
	})
	if err != nil && ctx.Err() == nil {
		for _, t := range s.Tasks {
			x.miss(t.Host, err, append([]string{"first bring the endpoint back; " + survival.LostEndpointFix}, t.Mend...))
		}
	}
	return err == nil
}

// pipe runs a step with the output of its Feed.
func (x *executor) pipe(ctx context.Context, s step.Step) error {
	var input []byte
	err := fleet.Retry(ctx, feedLimit, func() (again bool, err error) {
		input, err = x.fleet.Host(s.SourceHost).Query(ctx, fleet.Call{Argv: s.Feed})
		return err != nil, err
	})
	if err != nil {
		return failure.On(s.SourceHost, err)
	}
	_, err = x.fleet.Session(s.Host).Run(ctx, fleet.Call{Argv: s.Command, Stdin: bytes.NewReader(input)})
	return err
}

// register waits for the Nodes of a step, and notes their roles and which of them are new.
// A node that does not register is missed.
func (x *executor) register(ctx context.Context, s step.Step) error {
	created := map[string]time.Time{}
	x.isPlane = map[string]bool{}
	awaited := func() []string {
		return slices.DeleteFunc(slices.Clone(s.Ready), func(node string) bool { return !created[node].IsZero() || x.misses.has(node) })
	}
	err := fleet.Retry(ctx, registerLimit, func() (bool, error) {
		out, err := x.fleet.Host(s.Host).Query(ctx, fleet.Call{Argv: s.Command})
		for _, field := range strings.Fields(string(out)) {
			node, rest, _ := strings.Cut(field, "=")
			at, _, isPlane := strings.Cut(rest, "=")
			x.isPlane[node] = isPlane
			created[node], _ = time.Parse(time.RFC3339, at) // it is then awaited
		}
		return err != nil || len(awaited()) > 0, err
	})
	if err != nil {
		return err
	}
	for _, node := range awaited() {
		x.miss(node, fmt.Errorf("its kubelet has not registered within %s", registerLimit),
			[]string{"repair it: " + diagnosis.RepairCommand, "or see why: " + advice.On(node, "journalctl -n 30 -u kubelet")})
	}
	for node, at := range created {
		if !at.Before(s.Since) || x.census.lacksNode(node) {
			x.newNodes = append(x.newNodes, node)
		}
	}
	return nil
}

// hasWrongRole reports whether the Node of a task's host has registered, and has another role than that host.
func (x *executor) hasWrongRole(t step.Task) bool {
	isPlane, isRegistered := x.isPlane[t.Host]
	return isRegistered && isPlane != (t.Role == spec.ControlPlane)
}
