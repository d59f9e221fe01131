package observe

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/phases/health"
)

// addWitnesses asks the hosts of the members that have not answered the first host. A cluster whose
// members all answer costs no question.
func addWitnesses(ctx context.Context, f *fleet.Fleet, s *spec.Spec, state *view.State) {
	var doubted []string
	for _, m := range picture(s, state).Members {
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

// picture returns what the API depends on.
func picture(s *spec.Spec, state *view.State) survival.Picture {
	return verify.Picture(view.New(s, state, view.Maintain, view.Consent{}))
}

// judgeAPI notes whether the API works, if any control plane has looked.
func (o *observer) judgeAPI() {
	switch {
	case o.state.Cluster != nil:
		o.state.API = picture(o.spec, &o.state).Now()
	case o.partial != nil:
		o.state.API = o.partial.Picture().Now()
	}
}

// Picture returns what the API depends on, according to all hosts of an examination that has a Report. If the
// API could not be read, they only tell who serves the endpoint.
func (e *Examination) Picture(ctx context.Context, f *fleet.Fleet) survival.Picture {
	cluster := &view.Cluster{Via: e.Examiner, Status: e.Report}
	state := &view.State{Hosts: map[string]*view.HostState{}, Silent: map[string]string{}, Cluster: cluster}
	for name, facts := range e.Hosts {
		state.Hosts[name] = &view.HostState{Facts: *facts}
	}
	for name, err := range f.Silent {
		state.Silent[name] = err.Error()
	}
	running := *e.Spec
	if entry := view.EndpointEntry(e.Report); entry != nil { // the file may have another one by now
		endpoint := view.ServerOf(entry.URL)
		running.Cluster.ControlPlaneEndpoint = endpoint
		if examiner := f.Host(e.Examiner); examiner != nil { // a partial report only has the name of its node
			cluster.Addresses = map[string][]netip.Addr{endpoint.Host: resolve(ctx, examiner, endpoint.Host)}
		}
	}
	if e.Status == nil {
		p := e.Report.Picture()
		p.Addresses = picture(&running, state).Addresses
		return p
	}
	addWitnesses(ctx, f, &running, state)
	return picture(&running, state)
}
