package observe

import (
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/plan/verify"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/survival"
	"github.com/hactl/hactl/phases/health"
)

// addWitnesses asks the hosts of the members that have not answered the first host. A cluster whose
// members all answer costs no question.
func addWitnesses(ctx context.Context, f *fleet.Fleet, s *spec.Spec, state *view.State) {
	var doubted []string
	for _, m := range Picture(s, state).Members {
		if m.State != survival.Up && state.Hosts[m.Host] != nil {
			doubted = append(doubted, m.Host)
		}
	}
	hosts := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Role.Untrusted() || !slices.Contains(doubted, h.Name) })
	var mu sync.Mutex
	reports := map[string]health.Etcd{}
	fleet.Each(hosts, func(h *fleet.Host) {
		args := []string{"etcd", "status"}
		if h.Role == spec.Etcd {
			args = plan.EtcdArgs(h.Host, "status")
		}
		if report, err := fleet.Ask[health.Etcd](ctx, h, args...); err == nil { // otherwise the doubt stays
			mu.Lock()
			defer mu.Unlock()
			reports[h.Name] = *report
		}
	})
	state.Witnesses = reports
}

// Picture returns what the API depends on.
func Picture(s *spec.Spec, state *view.State) survival.Picture {
	return verify.Picture(view.New(s, state, view.Maintain, view.Consent{}))
}

// Picture returns what the API depends on, according to all hosts of an examination that has a status.
func (e *Examination) Picture(ctx context.Context, f *fleet.Fleet) survival.Picture {
	state := &view.State{Hosts: map[string]*view.HostState{}, Cluster: &view.Cluster{Via: e.Examiner, Status: e.Status}}
	for name, facts := range e.Hosts {
		state.Hosts[name] = &view.HostState{Facts: *facts}
	}
	addWitnesses(ctx, f, e.Spec, state)
	return Picture(e.Spec, state)
}
