package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/chart"
)

func (a *applier) endpointMoves(from *config.Cluster) bool {
	to := a.Spec.Cluster.ControlPlaneEndpoint
	if to.IsZero() || from.ControlPlaneEndpoint.IsZero() {
		return !to.IsZero()
	}
	return a.EndpointOf(&a.Spec.Cluster) != a.EndpointOf(from) // either may imply its port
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
	before := *cluster
	to := a.EndpointOf(&a.Spec.Cluster)
	needsPort := before.LoadBalancer != nil && before.ControlPlaneEndpoint.Port != to.Port
	a.checkUnlistedPlanes(!slices.Contains(cluster.APIServerSANs, to.Host), "have its name in their certificates")
	a.checkUnlistedPlanes(needsPort, "serve its port")
	for _, name := range []string{to.Host, cluster.ControlPlaneEndpoint.Host} {
		if name != "" && !slices.Contains(cluster.APIServerSANs, name) {
			cluster.APIServerSANs = append(slices.Clip(cluster.APIServerSANs), name)
		}
	}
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
	cluster.PreviousPorts = cluster.PortsKeptFrom(&before, a.apiPort())
	cluster.NextPort = 0
	a.addMove(&before, args)
}

// checkUnlistedPlanes refuses a move that needs something of control planes which the plan cannot change.
func (a *applier) checkUnlistedPlanes(isNeeded bool, what string) {
	if unlisted := a.unlistedPlanes(isNeeded); len(unlisted) > 0 {
		a.fail(faults.CodeUnsafe.Fault("the endpoint moves only when all control planes "+what,
			errors.New("the file does not list "+report.Names(unlisted, report.Most)), "add them to the file"))
	}
}

// addMove adds the stages in which the control planes get ready for the file's endpoint, and then all nodes use it.
func (a *applier) addMove(before *config.Cluster, args []string) {
	stage, reason := "name endpoint", "its certificate needs the new endpoint's name"
	set := a.beginRollout(args...).Also(step.NeedsEndpoint, step.AffectsPods)
	refresh := a.refresh
	if before.ControlPlaneEndpoint.Host == a.Spec.Cluster.ControlPlaneEndpoint.Host {
		stage, reason = "add port", "it must be ready for the new port"
		set = sparingControlPlane(set)
		refresh = func(h spec.Host) step.Step { return sparingControlPlane(a.refresh(h)) }
	}
	if others := a.followers(spec.ControlPlane); len(others) > 0 {
		first := set
		first.Partial = true
		a.add(step.Stage{Name: stage, Pace: step.Rolling}, task(a.lead, reason, first))
		a.roll("refresh", reason, others, refresh)
	}
	moved := step.Altered("controlPlaneEndpoint", a.EndpointOf(before).String(), a.EndpointOf(&a.Spec.Cluster).String())
	a.add(step.Stage{Name: "move endpoint", Pace: step.Rolling},
		task(a.lead, "the file has another endpoint", set.Also(step.MovesEndpoint, step.FollowsEndpoint).Changing(moved)))
	a.roll("refresh", "it uses the previous endpoint", a.followers(spec.ControlPlane, spec.Worker), refresh)
	a.leaveBehind("the new endpoint", "hactl node refresh")
}

// finishMove repeats the last command of a move that may have been interrupted on a control plane. Only that command
// gives kube-proxy and new nodes the endpoint; a refresh does not.
func (a *applier) finishMove(behind []spec.Host) {
	c := a.State.Cluster
	isPlane := func(h spec.Host) bool { return h.Role == spec.ControlPlane }
	if c.Status.Rollout.Server == "" || !slices.ContainsFunc(behind, isPlane) {
		return
	}
	set := a.beginRollout("endpoint", "set", a.EndpointOf(c.Config).String()).Also(step.FollowsEndpoint, step.AffectsPods)
	a.add(step.Stage{Name: "move endpoint", Pace: step.Rolling}, task(a.lead, "an earlier run may not have finished that", set))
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
