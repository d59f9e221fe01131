package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/chart"
	"github.com/hactl/hactl/phases/shared/report"
)

func (a *applier) endpointMoves(from *config.Cluster) bool {
	to := a.Spec.Cluster.ControlPlaneEndpoint
	return !to.IsZero() && to != from.ControlPlaneEndpoint
}

// endpointLeaves reports whether a cluster's endpoint is the address of an absent control plane.
func (a *applier) endpointLeaves(c *config.Cluster) bool {
	endpoint := a.EndpointOf(c).Host
	return slices.ContainsFunc(a.joined(spec.ControlPlane), func(h spec.Host) bool {
		if resolved := a.Now().Addresses[endpoint]; len(resolved) > 0 {
			return h.Absent && slices.Contains(resolved, h.Address)
		}
		return h.Absent && endpoint == h.Address.String()
	})
}

// moveEndpoint follows "Change the endpoint" in docs/configuration.md, and updates cluster.
func (a *applier) moveEndpoint(cluster *config.Cluster) {
	if !a.endpointMoves(cluster) || a.blocked("the new endpoint") {
		return
	}
	to := a.Spec.Cluster.ControlPlaneEndpoint
	if unnamed := a.unlistedPlanes(!slices.Contains(cluster.APIServerSANs, to.Host)); len(unnamed) > 0 {
		a.fail(phases.CodeUnsafe.Fault("the endpoint moves only when all control planes have its name in their certificates",
			errors.New("the file does not list "+report.Names(unnamed, report.Most)), "add them to the file"))
	}
	for _, name := range []string{to.Host, cluster.ControlPlaneEndpoint.Host} {
		if name != "" && !slices.Contains(cluster.APIServerSANs, name) {
			cluster.APIServerSANs = append(slices.Clip(cluster.APIServerSANs), name)
		}
	}
	moved := step.Altered("controlPlaneEndpoint", a.EndpointOf(cluster).String(), to.String())
	cluster.ControlPlaneEndpoint = to
	args := []string{"endpoint", "set", to.String()}
	if lb := vrrp.Complete(a.Spec.Cluster.LoadBalancer, cluster.LoadBalancer); lb != nil {
		cluster.LoadBalancer = lb
		args = append(args, virtualIPFlags(lb)...)
		a.add(step.Stage{Name: "prepare", Pace: step.Parallel},
			tasks(a.joined(spec.ControlPlane), "it needs HAProxy and Keepalived", func(h spec.Host) []step.Step {
				return []step.Step{a.software(h, cluster, "phase", "packages")}
			})...)
	}
	if others := a.followers(spec.ControlPlane); len(others) > 0 {
		const reason = "its certificate needs the new endpoint's name"
		first := a.restart(a.lead, args...).Also(step.NeedsEndpoint, step.AffectsPods)
		first.Partial = true
		a.add(step.Stage{Name: "name endpoint", Pace: step.Rolling}, task(a.lead, reason, first))
		a.roll("refresh", reason, others, a.refresh)
	}
	a.roll("move endpoint", "the file has another endpoint", []spec.Host{a.lead}, func(h spec.Host) step.Step {
		return a.restart(h, args...).Also(step.NeedsEndpoint, step.MovesEndpoint, step.FollowsEndpoint, step.AffectsPods).
			Changing(moved)
	})
	a.roll("refresh", "it uses the previous endpoint", a.followers(spec.ControlPlane, spec.Worker), a.refresh)
}

func virtualIPFlags(lb *config.LoadBalancer) []string {
	flags := []string{"--virtual-ip", lb.Address(), "--virtual-router-id", fmt.Sprint(lb.RouterID)}
	if lb.Interface != "" {
		flags = append(flags, "--virtual-ip-interface", lb.Interface)
	}
	if lb.Unicast {
		flags = append(flags, "--virtual-ip-unicast")
	}
	return flags
}

// followsEndpoint reports whether an upgrade gives a release the file's endpoint. A first installation
// does not count, because it may be what provides that address.
func (a *applier) followsEndpoint(c spec.Chart) bool {
	r := a.Now().Releases[c.Key()]
	isUpgraded := r.Works && !r.Is(c.ID()) && !c.HandOver
	return isUpgraded && len(chart.KeysWithHost(c.Values, a.Spec.Cluster.ControlPlaneEndpoint.Host)) > 0
}

// noteOldEndpoint names the values that keep the address which the cluster is about to give up.
func (a *applier) noteOldEndpoint(cluster *config.Cluster) {
	old := cluster.ControlPlaneEndpoint.Host
	if !a.endpointMoves(cluster) || old == a.Spec.Cluster.ControlPlaneEndpoint.Host {
		return
	}
	for _, c := range a.Spec.Charts {
		if keys := chart.KeysWithHost(c.Values, old); len(keys) > 0 {
			a.caveat(fmt.Sprintf("the chart %s has the previous endpoint in %s; change that before this address goes away",
				c.Name, listKeys(keys)))
		}
	}
}
