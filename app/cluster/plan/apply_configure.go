package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

const hasOldConfig = "it has the previous configuration"

// refresh returns the step that gives a node the cluster's configuration.
func (a *applier) refresh(h spec.Host) step.Step {
	return a.reconfigure(h, "node", "refresh").Also(step.FollowsEndpoint)
}

// beginRollout returns the step in which the lead changes the cluster's configuration. The change stays unsigned, because
// the nodes' timers would spread it without waves and checks, even after this run has stopped at a node that it breaks.
func (a *applier) beginRollout(args ...string) step.Step {
	return a.reconfigure(a.lead, args...).With("--unsigned")
}

// configurer adds the stages that take the nodes to the file's configuration.
type configurer struct {
	*applier
	// compared says that the plan has compared the configurations once.
	compared bool
}

// configure applies the file's other settings. A change of failover takes further rollouts.
func (a *applier) configure(from *config.Cluster) {
	c := &configurer{applier: a}
	to := c.wanted(from)
	for _, warning := range failover.Warnings(to) {
		c.note("%s", warning)
	}
	const mostRollouts = 3 // two levels, and then the values of the user's that equal hactl's
	for range mostRollouts {
		c.holdFailover(from, to)
		isHeld := failover.LevelOf(from) == failover.Kubelets && failover.LevelOf(to) == failover.Kubelets
		staysOff := failover.LevelOf(from) == failover.Off && failover.LevelOf(to) == failover.Off
		if !c.rollOut(from, to) || isHeld || staysOff {
			return
		}
		from = to
		to = c.wanted(from)
	}
}

// continuesRollout reports whether an earlier rollout has missed a control plane, or a worker that this plan changes.
// A worker that is dead or left out may stay behind for months, while all others prove the configuration.
func (c *configurer) continuesRollout() bool {
	unfinished := c.State.Cluster.Status.Rollout
	return unfinished != nil && slices.ContainsFunc(unfinished.Remaining, func(name string) bool {
		return c.members[name] || c.Nodes[name].ControlPlane()
	})
}

// rollOut takes all nodes from one configuration to another, with the comparison of hactl apply. It reports whether
// the plan does that.
func (c *configurer) rollOut(from, to *config.Cluster) bool {
	changes, err := rollout.Compare(from, to)
	c.fail(err)
	isFirst := !c.compared
	c.compared = true
	args := []string{"apply", "--config", "-"}
	effects := []step.Declaration{step.AffectsPods}
	switch {
	case !isFirst && len(changes) == 0:
		return false
	case !isFirst: // a further step of failover
	case c.movesEtcd():
		args = append(args, "--move-etcd")
		effects = append(effects, step.MovesEtcd)
		c.fail(readdressed(rollout.Refuse(rollout.BesidesEtcd(changes), false)))
	case c.widensPods():
		effects = append(effects, step.AffectsNetwork)
		c.fail(readdressed(rollout.Refuse(rollout.BesidesPodSubnet(changes), false)))
	default:
		c.fail(readdressed(rollout.Refuse(changes, (from.Etcd.External == nil) != (to.Etcd.External == nil))))
	}
	if len(changes) == 0 {
		c.finishRollout()
		return false
	}
	if c.blocked("the new configuration") {
		return false
	}
	if isFirst && failover.LevelOf(from) == failover.Kubelets && failover.LevelOf(to) != failover.Kubelets {
		c.finishRollout()
	}
	apply := c.beginRollout(args...).Also(effects...).Muting(nodeinfo.WarnEncryptionOff)
	c.addRollout(from, to, changes, apply)
	return true
}

// addRollout adds the stages in which the lead runs apply, and all other nodes follow.
func (c *configurer) addRollout(from, to *config.Cluster, changes []rollout.Change, apply step.Step) {
	var settings []string
	for _, change := range changes {
		settings = append(settings, change.Setting)
	}
	c.noteConfigOverrides(settings)
	c.noteSmallRanges(to)
	refresh := c.refresh
	// An unfinished rollout may bring other changes along.
	if !slices.ContainsFunc(settings, concernsControlPlane) && !c.continuesRollout() {
		apply = sparingControlPlane(apply)
		refresh = func(h spec.Host) step.Step { return sparingControlPlane(c.refresh(h)) }
	}
	request := *failover.Request(from, to)
	if from.PreviousPorts != "" && to.PreviousPorts == "" { // without the field, the cluster's would stay
		request.PreviousPorts = to.PreviousPorts.With(cmp.Or(to.ControlPlaneEndpoint.Port, config.DefaultBindPort))
	}
	forward := apply.Reading(c.documents(&request)).
		Changing(changesOfSettings(changes)...).Changing(c.changesOfNodeDNS(from, to)...)
	first := task(c.lead, "the file changes "+report.Names(settings, report.Most), forward)
	others := tasks(c.followers(spec.ControlPlane, spec.Worker), hasOldConfig, func(h spec.Host) []step.Step {
		return []step.Step{refresh(h)}
	})
	// The previous configuration of an unfinished rollout may be the one that does not work.
	if !slices.ContainsFunc(settings, isOneWay) && !c.continuesRollout() {
		first.TakeBack = []step.Step{apply.Reading(c.documents(failover.Request(to, from)))}
		for i := range others {
			others[i].TakeBack = others[i].Steps
		}
	}
	resumesVerification := c.State.Cluster.Status.Rollout != nil && profile.VerifiesKubelets(to)
	if resumesVerification || profile.VerifiesKubelets(from) != profile.VerifiesKubelets(to) {
		first.MixesKubeletTrust = true
		for i := range others {
			others[i].MixesKubeletTrust = true
		}
	}
	c.add(step.Stage{Name: "configure", Pace: step.Rolling}, first)
	c.add(step.Stage{Name: "refresh", Pace: step.Rolling}, others...)
	c.leaveBehind("the new configuration", "hactl node refresh")
}

func concernsControlPlane(setting string) bool {
	isForNodes := strings.HasPrefix(setting, "kubeletConfiguration.") || strings.HasPrefix(setting, "kubeProxyConfiguration.")
	ofServices := []string{"highAvailability.renewCertificates", "highAvailability.previousPorts", "highAvailability.nextPort"}
	return !isForNodes && !slices.Contains(ofServices, setting)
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
func (c *configurer) documents(cluster *config.Cluster) []byte {
	input := c.encoded(rollout.Documents(cluster))
	if cluster.HighAvailability == (config.HighAvailability{}) { // without the document, the cluster's would stay
		input = slices.Concat(input, []byte("---\n"), c.encoded(kubeadm.EncodeOwn(&cluster.HighAvailability)))
	}
	return input
}

// wanted returns the file's configuration, without what other stages change.
func (a *applier) wanted(from *config.Cluster) *config.Cluster {
	to := mergeFile(a.Spec, from, a.certificateNames(from))
	to.PreviousPorts = a.previousPorts(to)
	to.NextPort = 0 // only a change of the port that was given up leaves one
	if a.movesEtcd() {
		to.Etcd = a.Spec.Cluster.Etcd
		if to.Etcd.Local != nil {
			to.Etcd.Local = new(*to.Etcd.Local)
		}
		to.SetVersion(from.Version)
	}
	return to
}

// mergeFile returns a configuration with the settings of the file, but with its own version and endpoint, and with these
// names in the API servers' certificates.
func mergeFile(s *spec.Spec, from *config.Cluster, certificateNames []string) *config.Cluster {
	given := s.Cluster
	given.Version = from.Version
	given.ControlPlaneEndpoint = from.ControlPlaneEndpoint
	if given.Etcd.Local != nil { // Merge may write to it
		given.Etcd.Local = new(*given.Etcd.Local)
	}
	given.APIServerSANs = certificateNames
	to := rollout.Merge(from, &given, s.Kinds)
	to.SetVersion(from.Version)
	return to
}

// certificateNames keeps the names that the cluster has, unless the user gives them up: clients
// that hactl cannot see may still use a previous endpoint.
func (a *applier) certificateNames(from *config.Cluster) []string {
	listed := a.Spec.Cluster.APIServerSANs
	isOld := func(name string) bool {
		return !slices.Contains(listed, name) && name != from.ControlPlaneEndpoint.Host
	}
	all := slices.Concat(from.APIServerSANs, where(listed, func(n string) bool { return !slices.Contains(from.APIServerSANs, n) }))
	old := strings.Join(where(all, isOld), ", ")
	switch c := a.State.Cluster; {
	case old == "":
	case !a.options.ForgetOld:
		a.note("the API servers' certificates keep %s; when no client uses that any more: --forget-old", old)
	case a.endpointMoves(c.Config) || c.Status.Rollout != nil:
		a.fail(faults.CodeUnsafe.Fault("nodes may still use "+old, nil, applyFirst))
	default:
		return slices.DeleteFunc(all, isOld)
	}
	return all
}

// readdressed returns an error that was written for a control plane, with fixes for the operator's machine.
func readdressed(err error) error {
	if err == nil {
		return nil
	}
	fault := failure.AsFault(err)
	fault.Fixes = advice.Of(advice.AnyControlPlane).Fixes(fault.Fixes)
	return fault
}

// finishRollout refreshes the nodes that an earlier run has not reached.
func (c *configurer) finishRollout() {
	cluster := c.State.Cluster
	if cluster.Status.Rollout == nil || c.endpointMoves(cluster.Config) {
		return
	}
	behind := where(c.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return slices.Contains(cluster.Status.Rollout.Remaining, h.Name)
	})
	if len(behind) == 0 || c.blocked("the new configuration") {
		return
	}
	c.finishMove(behind)
	list := tasks(behind, hasOldConfig, func(h spec.Host) []step.Step { return []step.Step{c.refresh(h)} })
	for i := range list {
		list[i].MixesKubeletTrust = profile.VerifiesKubelets(cluster.Config) // the previous configuration is not known
	}
	c.add(step.Stage{Name: "refresh", Pace: step.Rolling}, list...)
}

// holdFailover keeps the second step of a change of failover out of a configuration while a Ready node that this
// plan cannot reach lacks the first.
func (c *configurer) holdFailover(from, to *config.Cluster) {
	if failover.LevelOf(from) != failover.Kubelets || failover.LevelOf(to) == failover.Kubelets {
		return
	}
	unfinished := c.State.Cluster.Status.Rollout
	var behind []string
	for _, n := range c.State.Cluster.Status.Nodes.Items {
		lacksFirstStep := c.compared || unfinished != nil && slices.Contains(unfinished.Remaining, n.Name)
		isUnreached := !c.members[n.Name] && !c.HostNamed(n.Name).Absent
		if n.Ready && lacksFirstStep && isUnreached {
			behind = append(behind, n.Name)
		}
	}
	if len(behind) > 0 {
		failover.Hold(to)
		c.skip("the change of failover stops halfway",
			"the kubelets and the grace period change in turn, and this run does not reach "+
				report.Names(behind, report.Most),
			advice.AfterLogin("hactl node refresh"), "then apply the file again")
	}
}

// changesOfNodeDNS announces the removal of the DNS pods of the nodes, if a new configuration brings that along.
func (c *configurer) changesOfNodeDNS(from, to *config.Cluster) []step.Change {
	dns := cmp.Or(c.Now().Status.NodeDNS, &nodeinfo.NodeDNS{})
	switchesOff := from.Failover == config.FailoverFast && to.Failover != config.FailoverFast
	isSuperfluous := dns.LeftOut != "" && len(dns.Differences) > 0
	if switchesOff || isSuperfluous {
		return c.removalOfNodeDNS()
	}
	return nil
}

func documentOf(setting string) string {
	first, _, _ := strings.Cut(setting, ".")
	if slices.Contains([]string{"kubeletConfiguration", "kubeProxyConfiguration", "highAvailability"}, first) {
		return first
	}
	return ""
}

// noteConfigOverrides names who has edited a ConfigMap in which the plan changes settings.
func (c *configurer) noteConfigOverrides(settings []string) {
	for _, cm := range ConfigMaps {
		changed := where(settings, func(setting string) bool { return documentOf(setting) == cm.Document })
		manager := c.managerOf("ConfigMap", cm.Name, "data", cm.Key)
		isForeign := manager != "" && manager != "hactl" && manager != "kubeadm"
		if len(changed) > 0 && isForeign {
			c.override("%s has edited ConfigMap kube-system/%s, in which the file changes %s",
				manager, cm.Name, report.Names(changed, report.Most))
		}
	}
}

// noteSmallRanges names the Nodes whose ranges are too small for the file's maxPods, whatever size new Nodes get.
func (c *configurer) noteSmallRanges(cluster *config.Cluster) {
	small := where(slices.Sorted(maps.Keys(c.State.Cluster.Nodes)), func(name string) bool {
		return slices.ContainsFunc(c.State.Cluster.Nodes[name].Spec.PodCIDRs, func(text string) bool {
			nodeRange, err := netip.ParsePrefix(text)
			_, lacks := cluster.LacksPodAddresses(nodeRange)
			return err == nil && lacks
		})
	})
	if len(small) > 0 {
		c.note("the pod ranges of %s have fewer addresses than maxPods; a Node keeps its range until it is removed and joins again",
			report.Names(small, report.Most))
	}
}
