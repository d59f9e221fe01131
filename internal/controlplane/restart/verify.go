package restart

import (
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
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

// PassingProbes returns those of the components that pass the kubelet's probes now.
func (r *Restarter) PassingProbes(ctx context.Context, components []string) []string {
	return slices.DeleteFunc(slices.Clone(components), func(c string) bool { return r.probe(ctx, c) != nil })
}

// RestartProving is Restart, and returns a *faults.Fault unless the components in mustPass pass the kubelet's probes
// afterwards.
func (r *Restarter) RestartProving(ctx context.Context, components, mustPass []string) error {
	cl, err := r.prepare(ctx, components)
	if err != nil {
		return err
	}
	for _, round := range cl.rounds(leading, serving) {
		round = slices.DeleteFunc(slices.Clone(round), func(c string) bool { return !slices.Contains(components, c) })
		if err := r.cycle(ctx, cl, round, nil); err != nil {
			return err
		}
	}
	worked := map[string]state.Worked{}
	for _, c := range staticpods.Components() {
		hasRestarted := slices.Contains(components, c) || c == apiServer && serves(components)
		if slices.Contains(mustPass, c) {
			worked[c] = state.Worked{Probes: true}
		} else if hasRestarted {
			r.warnOfRefusal(ctx, c)
		}
	}
	return r.verify(ctx, worked)
}

func (r *Restarter) warnOfRefusal(ctx context.Context, component string) {
	if err := r.probe(ctx, component); staticpods.IsRefusal(err) {
		workflow.Warn(ctx, staticpods.Refused(component)+": "+err.Error()+"; "+staticpods.ProbesFix)
	}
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
			what := "the new " + component + " fails its probes, so the kubelet would end it, or never see it ready"
			return faults.CodeFailed.Fault(what, err, staticpods.ProbesFix)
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
