package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

const (
	// followLimit is how long a load balancer may take to follow a change that a run has made. Its service
	// asks the cluster every 30 s, even if it has missed the event.
	followLimit = 45 * time.Second
	// secondLookLimit keeps a status from taking a change that is under way for a fault.
	secondLookLimit = 10 * time.Second
)

// awaitBalancers asks the hosts again while their load balancers are not right, and returns what they
// said last. Load balancers that are right at once cost no question.
func awaitBalancers(ctx context.Context, f *fleet.Fleet, b plan.Balancing, limit time.Duration, right func(plan.Balancing) bool) plan.Balancing {
	first := true
	_ = fleet.Retry(ctx, limit, func() (bool, error) { // its only error is the end of ctx, which the caller sees
		if !first {
			b.Facts = balancerFacts(ctx, f, b)
		}
		first = false
		return !right(b), nil
	})
	return b
}

func balancerFacts(ctx context.Context, f *fleet.Fleet, b plan.Balancing) map[string]*nodeinfo.Facts {
	var answering []string
	for _, h := range b.Hosts() {
		if b.Facts[h.Name] != nil {
			answering = append(answering, h.Name)
		}
	}
	var mu sync.Mutex
	all := map[string]*nodeinfo.Facts{}
	fleet.Each(f.Select(answering), func(h *fleet.Host) {
		facts, err := fleet.Ask[nodeinfo.Facts](ctx, h, "node", "facts")
		mu.Lock()
		defer mu.Unlock()
		if all[h.Name] = b.Facts[h.Name]; err == nil {
			all[h.Name] = facts
		}
	})
	return all
}

func hasNoProblems(b plan.Balancing) bool { return len(b.Problems()) == 0 }

// judgeBalancers adds to a plan without changes what keeps the load balancers from being done.
func (in Input) judgeBalancers(ctx context.Context, f *fleet.Fleet, state *view.State, p *step.Plan) {
	if state.Cluster == nil || slices.ContainsFunc(p.Stages, func(s step.Stage) bool { return !s.Checks() }) {
		return
	}
	b := plan.Balancing{Spec: in.Spec, Facts: map[string]*nodeinfo.Facts{}, Status: state.Cluster.Status}
	for name, h := range state.Hosts {
		b.Facts[name] = &h.Facts
	}
	b = awaitBalancers(ctx, f, b, followLimit, func(b plan.Balancing) bool { return hasNoProblems(b) && len(b.Outdated()) == 0 })
	p.Skipped = append(p.Skipped, b.Problems()...)
	if outdated := b.Outdated(); len(outdated) > 0 {
		p.Notes = append(p.Notes, "the load balancer on "+report.Names(outdated, report.Most)+
			" still has the files of an earlier hactl; hactl-lb-sync.service replaces them when it runs")
	}
}
