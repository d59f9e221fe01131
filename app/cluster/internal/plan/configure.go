package plan

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/profile"
	"github.com/hactl/hactl/phases/shared/report"
)

const hasOldConfig = "it has the previous configuration"

func (b *builder) endpointMoves(from *config.Cluster) bool {
	to := b.Spec.Cluster.ControlPlaneEndpoint
	return !to.IsZero() && to != from.ControlPlaneEndpoint
}

// unlistedPlanes returns the control planes outside the file that lack the cluster's configuration,
// or all of them if the plan changes that.
func (b *builder) unlistedPlanes(all bool) []string {
	behind := b.State.Cluster.Status.Rollout
	return where(b.unlisted(), func(name string) bool {
		return b.Nodes[name].ControlPlane() && (all || behind != nil && slices.Contains(behind.Remaining, name))
	})
}

// endpointLeaves reports whether a cluster's endpoint is the address of an absent control plane.
func (b *builder) endpointLeaves(c *config.Cluster) bool {
	endpoint := b.EndpointOf(c).Host
	return slices.ContainsFunc(b.joined(spec.ControlPlane), func(h spec.Host) bool {
		if resolved := b.Now().Addresses[endpoint]; len(resolved) > 0 {
			return h.Absent && slices.Contains(resolved, h.Address)
		}
		return h.Absent && endpoint == h.Address.String()
	})
}

// moveEndpoint follows "Change the endpoint" in docs/configuration.md, and updates cluster.
func (b *builder) moveEndpoint(cluster *config.Cluster) {
	if !b.endpointMoves(cluster) || b.blocked("the new endpoint") {
		return
	}
	to := b.Spec.Cluster.ControlPlaneEndpoint
	if unnamed := b.unlistedPlanes(!slices.Contains(cluster.APIServerSANs, to.Host)); len(unnamed) > 0 {
		b.fail(phases.CodeUnsafe.Fault("the endpoint moves only when all control planes have its name in their certificates",
			errors.New("the file does not list "+report.Names(unnamed, report.Most)), "add them to the file"))
	}
	for _, name := range []string{to.Host, cluster.ControlPlaneEndpoint.Host} {
		if name != "" && !slices.Contains(cluster.APIServerSANs, name) {
			cluster.APIServerSANs = append(slices.Clip(cluster.APIServerSANs), name)
		}
	}
	moved := step.Altered("controlPlaneEndpoint", b.EndpointOf(cluster).String(), to.String())
	cluster.ControlPlaneEndpoint = to
	args := []string{"endpoint", "set", to.String()}
	if lb := vrrp.Complete(b.Spec.Cluster.LoadBalancer, cluster.LoadBalancer); lb != nil {
		cluster.LoadBalancer = lb
		args = append(args, virtualIPFlags(lb)...)
		b.add(step.Stage{Name: "prepare", Pace: step.Parallel},
			tasks(b.joined(spec.ControlPlane), "it needs HAProxy and Keepalived", func(h spec.Host) []step.Step {
				return []step.Step{b.software(h, cluster, "phase", "packages")}
			})...)
	}
	if others := b.followers(spec.ControlPlane); len(others) > 0 {
		const reason = "its certificate needs the new endpoint's name"
		first := b.restart(b.lead, args...).Also(step.NeedsEndpoint, step.AffectsPods)
		first.Partial = true
		b.add(step.Stage{Name: "name endpoint", Pace: step.Rolling}, task(b.lead, reason, first))
		b.roll("refresh", reason, others, b.refresh)
	}
	b.roll("move endpoint", "the file has another endpoint", []spec.Host{b.lead}, func(h spec.Host) step.Step {
		return b.restart(h, args...).Also(step.NeedsEndpoint, step.MovesEndpoint, step.FollowsEndpoint, step.AffectsPods).Changing(moved)
	})
	b.roll("refresh", "it uses the previous endpoint", b.followers(spec.ControlPlane, spec.Worker), b.refresh)
}

// refresh returns the step that gives a node the cluster's configuration.
func (b *builder) refresh(h spec.Host) step.Step {
	return b.restart(h, "node", "refresh").Also(step.FollowsEndpoint)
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

// configure applies the file's other settings. A change of failover takes further rollouts.
func (b *builder) configure(from *config.Cluster) {
	to := b.wanted(from)
	for _, warning := range failover.Warnings(to) {
		b.note("%s", warning)
	}
	const mostRollouts = 3 // two levels, and then the values of the user's that equal hactl's
	for range mostRollouts {
		b.holdFailover(from, to)
		isHeld := failover.LevelOf(from) == failover.Kubelets && failover.LevelOf(to) == failover.Kubelets
		staysOff := failover.LevelOf(from) == failover.Off && failover.LevelOf(to) == failover.Off
		if !b.rollOut(from, to) || isHeld || staysOff {
			return
		}
		from = to
		to = b.wanted(from)
	}
}

// continuesRollout reports whether an earlier rollout has missed a control plane, or a worker that this plan changes.
// A worker that is dead or left out may stay behind for months, while all others prove the configuration.
func (b *builder) continuesRollout() bool {
	unfinished := b.State.Cluster.Status.Rollout
	return unfinished != nil && slices.ContainsFunc(unfinished.Remaining, func(name string) bool {
		return b.members[name] || b.Nodes[name].ControlPlane()
	})
}

// rollOut takes all nodes from one configuration to another, with the comparison of hactl apply. It reports whether
// the plan does that.
func (b *builder) rollOut(from, to *config.Cluster) bool {
	changes, err := rollout.Compare(from, to)
	b.fail(err)
	args, effects := []string{"apply", "--config", "-"}, []step.Declaration{step.AffectsPods}
	isFirst := !b.configured
	b.configured = true
	if !isFirst {
		if len(changes) == 0 {
			return false
		}
	} else if b.movesEtcd() {
		args, effects = append(args, "--move-etcd"), append(effects, step.MovesEtcd)
		b.fail(readdressed(rollout.Refuse(rollout.BesidesEtcd(changes), false)))
	} else if b.widensPods() {
		effects = append(effects, step.AffectsNetwork)
		b.fail(readdressed(rollout.Refuse(rollout.BesidesPodSubnet(changes), false)))
	} else {
		b.fail(readdressed(rollout.Refuse(changes, (from.Etcd.External == nil) != (to.Etcd.External == nil))))
	}
	if len(changes) == 0 {
		b.finishRollout()
		return false
	}
	if b.blocked("the new configuration") {
		return false
	}
	if isFirst && failover.LevelOf(from) == failover.Kubelets && failover.LevelOf(to) != failover.Kubelets {
		b.finishRollout()
	}
	var settings []string
	for _, c := range changes {
		settings = append(settings, c.Setting)
	}
	b.noteConfigOverrides(settings)
	b.noteSmallRanges(to)
	apply := b.restart(b.lead, args...).Also(effects...).Muting(nodeinfo.WarnEncryptionOff)
	refresh := b.refresh
	// An unfinished rollout may bring other changes along.
	if !slices.ContainsFunc(settings, concernsControlPlane) && !b.continuesRollout() {
		apply = sparingControlPlane(apply)
		refresh = func(h spec.Host) step.Step { return sparingControlPlane(b.refresh(h)) }
	}
	first := task(b.lead, "the file changes "+report.Names(settings, report.Most), apply.Reading(b.documents(failover.Request(from, to))).Changing(changesOfSettings(changes)...))
	first.Steps[0] = first.Steps[0].Changing(b.changesOfNodeDNS(from, to)...)
	others := tasks(b.followers(spec.ControlPlane, spec.Worker), hasOldConfig, func(h spec.Host) []step.Step { return []step.Step{refresh(h)} })
	// The previous configuration of an unfinished rollout may be the one that does not work.
	if !slices.ContainsFunc(settings, isOneWay) && !b.continuesRollout() {
		first.TakeBack = []step.Step{apply.Reading(b.documents(failover.Request(to, from)))}
		for i := range others {
			others[i].TakeBack = others[i].Steps
		}
	}
	resumesVerification := b.State.Cluster.Status.Rollout != nil && profile.VerifiesKubelets(to)
	if resumesVerification || profile.VerifiesKubelets(from) != profile.VerifiesKubelets(to) {
		first.MixesKubeletTrust = true
		for i := range others {
			others[i].MixesKubeletTrust = true
		}
	}
	b.add(step.Stage{Name: "configure", Pace: step.Rolling}, first)
	b.add(step.Stage{Name: "refresh", Pace: step.Rolling}, others...)
	b.leaveBehind("the new configuration", "hactl node refresh")
	return true
}

func concernsControlPlane(setting string) bool {
	return !strings.HasPrefix(setting, "kubeletConfiguration.") && !strings.HasPrefix(setting, "kubeProxyConfiguration.")
}

// sparingControlPlane returns a step that restarts only the kubelet. If a component is due for a restart all the
// same, the node command itself refuses an outage.
func sparingControlPlane(s step.Step) step.Step {
	s.Effects = where(s.Effects, func(e step.Effect) bool { return e.Kind != step.Restarts })
	return s.Also(step.RestartsServices)
}

// oneWay matches the settings on which stored data or issued credentials may depend from their first moment.
var oneWay = regexp.MustCompile(`(?i)etcd|datastore|encryption|profile|service-account|signing|podSubnet`)

func isOneWay(setting string) bool { return oneWay.MatchString(setting) }

// documents returns the input with which hactl apply gives the cluster a configuration.
func (b *builder) documents(c *config.Cluster) []byte {
	input := b.encoded(rollout.Documents(c))
	if c.HighAvailability == (config.HighAvailability{}) { // without the document, the cluster's would stay
		input = slices.Concat(input, []byte("---\n"), b.encoded(kubeadm.EncodeOwn(&c.HighAvailability)))
	}
	return input
}

// wanted returns the file's configuration, without what other stages change.
func (b *builder) wanted(from *config.Cluster) *config.Cluster {
	given := b.Spec.Cluster
	given.Version, given.ControlPlaneEndpoint = from.Version, from.ControlPlaneEndpoint
	if given.Etcd.Local != nil { // Merge may write to it
		given.Etcd.Local = new(*given.Etcd.Local)
	}
	given.APIServerSANs = b.certificateNames(from)
	to := rollout.Merge(from, &given, b.Spec.Kinds)
	if b.movesEtcd() {
		to.Etcd = given.Etcd
	}
	to.SetVersion(from.Version)
	return to
}

// certificateNames keeps the names that the cluster has, unless the user gives them up: clients
// that hactl cannot see may still use a previous endpoint.
func (b *builder) certificateNames(from *config.Cluster) []string {
	listed := b.Spec.Cluster.APIServerSANs
	isOld := func(name string) bool {
		return !slices.Contains(listed, name) && name != from.ControlPlaneEndpoint.Host
	}
	all := slices.Concat(from.APIServerSANs, where(listed, func(n string) bool { return !slices.Contains(from.APIServerSANs, n) }))
	old := strings.Join(where(all, isOld), ", ")
	switch c := b.State.Cluster; {
	case old == "":
	case !b.options.ForgetOld:
		b.note("the API servers' certificates keep %s; when no client uses that any more: --forget-old", old)
	case b.endpointMoves(c.Config) || c.Status.Rollout != nil:
		b.fail(phases.CodeUnsafe.Fault("nodes may still use "+old, nil, "first apply the file without --forget-old"))
	default:
		return slices.DeleteFunc(all, isOld)
	}
	return all
}

// finishRollout refreshes the nodes that an earlier run has not reached.
func (b *builder) finishRollout() {
	c := b.State.Cluster
	if c.Status.Rollout == nil || b.endpointMoves(c.Config) {
		return
	}
	behind := where(b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return slices.Contains(c.Status.Rollout.Remaining, h.Name)
	})
	if len(behind) == 0 || b.blocked("the new configuration") {
		return
	}
	list := tasks(behind, hasOldConfig, func(h spec.Host) []step.Step { return []step.Step{b.refresh(h)} })
	for i := range list {
		list[i].MixesKubeletTrust = profile.VerifiesKubelets(c.Config) // the previous configuration is not known
	}
	b.add(step.Stage{Name: "refresh", Pace: step.Rolling}, list...)
}

// readdressed returns an error that was written for a control plane, with fixes for the operator's machine.
func readdressed(err error) error {
	if err == nil {
		return nil
	}
	fault := failure.AsFault(err)
	fault.Fixes, fault.Actions = advice.Of(advice.AnyControlPlane).Fixes(fault.Fixes, fault.Actions)
	return fault
}
