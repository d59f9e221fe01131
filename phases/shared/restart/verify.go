package restart

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// whatWorks returns what a component does now, and has to do with its next manifest.
func (r *Restarter) whatWorks(ctx context.Context, component string) state.Worked {
	works := state.Worked{Probes: r.probe(ctx, component) == nil}
	if component == etcdPod {
		_ = r.member(ctx, func(_ etcd.Cluster, report etcd.Report, own etcd.MemberHealth) error {
			works.Etcd = state.EtcdPosition{Cluster: report.ClusterID, Applied: own.Applied}
			return nil
		})
	}
	return works
}

func (r *Restarter) probe(ctx context.Context, component string) error {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, component)
	if err != nil {
		return err
	}
	return staticpods.Probe(ctx, pod, r.Healthy)
}

// GuardProbes returns a function for after a restart of the components. That returns a *phases.Fault if one
// of them passes the kubelet's probes now, and no longer then.
func (r *Restarter) GuardProbes(ctx context.Context, components ...string) func(context.Context) error {
	worked := map[string]state.Worked{}
	for _, component := range components {
		worked[component] = state.Worked{Probes: r.probe(ctx, component) == nil}
	}
	return func(ctx context.Context) error { return r.verify(ctx, worked) }
}

// verify returns an error unless the new pods do what the previous ones did.
func (r *Restarter) verify(ctx context.Context, worked map[string]state.Worked) error {
	for _, component := range staticpods.Components() {
		if !worked[component].Probes {
			continue
		}
		probe := func(ctx context.Context) error { return r.probe(ctx, component) }
		err := wait.For(ctx, stuckLimit, wait.Succeeds("the new "+component+" passes the kubelet's probes", probe, nil))
		if err != nil {
			return phases.CodeFailed.Fault("the kubelet would end the new "+component+", which fails its probes", err, staticpods.ProbesFix)
		}
	}
	had := worked[etcdPod].Etcd
	if had.Cluster == 0 {
		return nil
	}
	sameData := func(_ etcd.Cluster, report etcd.Report, own etcd.MemberHealth) error {
		if own.Err != nil || report.ClusterID == had.Cluster && own.Applied >= had.Applied {
			return own.Err
		}
		return fmt.Errorf("it was cluster %x at index %d, and is cluster %x at index %d", had.Cluster, had.Applied, report.ClusterID, own.Applied)
	}
	compare := func(ctx context.Context) error { return r.member(ctx, sameData) }
	return wait.For(ctx, stuckLimit, wait.Succeeds("etcd has the data that it had before", compare, nil))
}
