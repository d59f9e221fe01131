package plan

import (
	"cmp"
	"errors"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

const bothAddresses = `give each of them both of its addresses: kubeletExtraArgs: [{name: node-ip, value: "IPV4,IPV6"}] in its nodeRegistration`

const bundleLacksController = "the bundle lacks kube-router"

var addsController = step.Change{Kind: step.Adds, What: "networkPolicies", To: "kube-router's policy controller"}

// policyState returns what has been chosen for the cluster before the run.
func (b *builder) policyState() netpolicy.State {
	return cmp.Or(b.Now().Policies.State, netpolicy.Unset)
}

// hasNoPolicyChoice reports whether the cluster has neither a choice, nor pods of the controller.
func (b *builder) hasNoPolicyChoice() bool {
	return b.policyState() == netpolicy.Unset && b.Now().Policies.Mode == ""
}

// otherEnforcer names what enforces NetworkPolicies in place of hactl's controller, or will.
func (b *builder) otherEnforcer() string {
	if running := b.Now().Status.PolicyEnforcer; running != "" {
		return "DaemonSet " + textfile.Foreign(running)
	}
	return b.Spec.ListedEnforcer()
}

// isDueForPolicies reports whether the cluster gets flannel for the first time, and is meant to get the controller with it.
func (b *builder) isDueForPolicies() bool {
	hadFlannel := b.Now().Flannel != "" || slices.Contains(b.Facts(b.lead).CNIFiles, path.Base(podnetwork.ConfigFile)) && b.State.Cluster != nil
	if b.Spec.PodNetwork == "" || hadFlannel || !b.hasNoPolicyChoice() {
		return false
	}
	situation := defaults.Situation{Origin: defaults.New, IsChosen: b.Spec.NetworkPolicies != config.Unset}
	if b.Now().Status.Origin == defaults.Foreign {
		situation.Origin = defaults.Foreign
	}
	return b.Spec.NetworkPolicies == config.On || defaults.Policies.Decide(situation) == defaults.Apply
}

// policyObstacle returns why a cluster that is due for the controller goes without it, or "".
func (b *builder) policyObstacle() string {
	if other := b.otherEnforcer(); other != "" {
		return other + " enforces them"
	}
	if b.Spec.BundleLacksPolicies {
		return bundleLacksController + "; make a new one, and apply it with networkPolicies: true"
	}
	if b.Spec.NetworkPolicies == config.On { // the rest is refused
		return ""
	}
	if lacking := where(b.Spec.Present(spec.ControlPlane, spec.Worker), b.Spec.LacksFamily); len(lacking) > 0 {
		return "it cannot tell the second address of " + report.Names(names(lacking), report.Most) + "; " + bothAddresses +
			", and set networkPolicies: true"
	}
	return ""
}

func (b *builder) getsPoliciesWithFlannel() bool {
	return b.isDueForPolicies() && b.policyObstacle() == ""
}

// runsController reports whether the nodes have the policy controller after the run.
func (b *builder) runsController() bool {
	switch wish := b.Spec.NetworkPolicies; {
	case b.Spec.PodNetwork == "" || wish == config.Off:
		return false
	case b.policyState() == netpolicy.On:
		return true
	case wish == config.On:
		return b.otherEnforcer() == "" && !b.Spec.BundleLacksPolicies
	}
	return b.getsPoliciesWithFlannel()
}

// networkParts returns the parts of hactl's pod network that a new node will run.
func (b *builder) networkParts() []podparts.Part {
	return where(podparts.All(), func(p podparts.Part) bool {
		return b.Spec.PodNetwork != "" && (p != podparts.Policies || b.runsController())
	})
}

// checkFamilies refuses new nodes on which the controller could not start.
func (p *preparer) checkFamilies() {
	lacking := where(p.newNodes, p.Spec.LacksFamily)
	if len(lacking) > 0 && p.runsController() {
		p.fail(faults.CodePreflight.Fault("NetworkPolicies could not be enforced on "+report.Names(names(lacking), report.Most),
			errors.New("the pods have two IP families, and these hosts have no address of the second one, or several"),
			bothAddresses, netpolicy.GoOnWithout))
	}
}

// noteUnbundledController warns of a new node that may not get the controller that the cluster has.
func (p *preparer) noteUnbundledController(h spec.Host) {
	if p.Spec.BundleLacksPolicies && p.runsController() {
		p.caveat(bundleLacksController + "; if " + h.Name + " is offline, NetworkPolicies do not protect its pods until you apply a new one")
	}
}

// withPolicies completes the step that installs flannel.
func (b *builder) withPolicies(s step.Step) step.Step {
	s = s.With(b.controllerVersion()...)
	switch {
	case b.getsPoliciesWithFlannel() && b.Spec.NetworkPolicies == config.On:
		return s.With("--network-policies=true").Changing(addsController)
	case b.getsPoliciesWithFlannel(): // as the node's default, which fails no run on a host that is offline
		return s.Changing(addsController)
	case b.Spec.NetworkPolicies == config.Off && b.hasNoPolicyChoice():
		return s.With("--network-policies=false")
	case b.isDueForPolicies():
		b.caveat("hactl does not enforce NetworkPolicies: " + b.policyObstacle())
	}
	return s.With("--postpone-network-policies")
}

func (b *builder) controllerVersion() []string {
	if version := b.Spec.Versions[nodeinfo.KubeRouter]; version != "" {
		return []string{"--kube-router-version", version}
	}
	return nil
}

// switchPolicies follows the file in a running cluster. It comes last, so that the check of the run can take it back.
func (a *applier) switchPolicies() {
	have := a.Now().Policies
	state := a.policyState()
	if a.Spec.PodNetwork != "" && state != netpolicy.On && have.Mode == "" {
		a.addPolicyStage(a.removeLeftRules(a.lead, "nodes have the rules of a policy controller that is gone"))
	}
	comesWithFlannel := a.Now().Flannel == "" && (a.hasNoPolicyChoice() && a.Spec.NetworkPolicies == config.Off || a.isDueForPolicies())
	switch wish := a.Spec.NetworkPolicies; {
	case a.Spec.PodNetwork == "" || comesWithFlannel:
	case wish == config.Off && state != netpolicy.Off:
		a.removePolicies(netpolicy.Off, "the file turns NetworkPolicies off")
	case state == netpolicy.On && have.Mode == netpolicy.Enforce:
		a.updateController()
	case state == netpolicy.On:
		if a.Now().Flannel != "" { // otherwise it comes back with that
			a.addPolicyStage(task(a.lead, "the policy controller is missing", a.enforcePolicies()))
		}
	case wish == config.On && a.otherEnforcer() == "" && a.Spec.BundleLacksPolicies:
		a.skipForBundle("NetworkPolicies are not enforced")
	case wish == config.On && a.otherEnforcer() == "":
		a.adoptPolicies()
	case state == netpolicy.Trial:
		a.removePolicies(netpolicy.Unset, "the installation of the policy controller has not ended")
	case have.Mode == netpolicy.Remove && len(Unready(a.Now().Status)) > 0:
		a.note("DaemonSet %s stays until all nodes are Ready, to remove its rules from them", podparts.Policies.Object)
	case have.Mode != "":
		a.removePolicies(state, "the removal of the policy controller has not ended")
	case wish == config.On:
		a.note("hactl leaves its policy controller out, because %s enforces NetworkPolicies", a.otherEnforcer())
	}
}

func (a *applier) skipForBundle(what string) {
	a.skip(what, bundleLacksController, "make a new one from this file, and apply that: hactl cluster bundle FILE")
}

// removeLeftRules returns a task without steps unless a node has rules of the controller. Without that, they would hit
// the later pods with the same addresses.
func (b *builder) removeLeftRules(on spec.Host, reason string) step.Task {
	t := task(on, reason)
	hasRules := func(h spec.Host) bool {
		f := b.Facts(h)
		return f.Joined() && f.Files[netpolicy.RulesFile] != ""
	}
	if slices.ContainsFunc(b.Spec.Present(spec.ControlPlane, spec.Worker), hasRules) {
		clean := hactl(on, "node", "network-policies", string(podnetwork.Clean)).does(step.AffectsNetwork)
		t.Steps = []step.Step{clean.With(b.controllerVersion()...)}
	}
	return t
}

// followRestoredPolicies is for a snapshot from before the cluster had the controller. Only the restored data tells
// whether it is one, so the host decides.
func (r *recoverer) followRestoredPolicies() {
	planes := where(r.joined(spec.ControlPlane), func(h spec.Host) bool { return !h.Absent })
	if r.rebuild != fromSnapshot || len(planes) == 0 {
		return
	}
	t := r.removeLeftRules(planes[0], "the snapshot may lack the policy controller whose rules the nodes have")
	t.Shortfall = &faults.Finding{
		What: "nodes may have outdated rules of NetworkPolicies",
		Fix:  faults.Words("the recovery has ended, so do not repeat it; run: hactl cluster apply"),
	}
	r.addPolicyStage(t)
}

func (b *builder) addPolicyStage(t step.Task) {
	b.add(step.Stage{Name: "network policies", Pace: step.Serial}, t)
}

func (a *applier) policySwitch(to netpolicy.State, effect step.EffectKind) step.Step {
	return hactl(a.lead, "node", "network-policies", string(to)).does(effect)
}

func (a *applier) enforcePolicies() step.Step {
	s := a.policySwitch(netpolicy.On, step.AffectsNetwork).With(a.controllerVersion()...)
	if a.options.SkipCheck {
		s = s.With("--skip-check")
	}
	return s.Changing(addsController)
}

func (a *applier) adoptPolicies() {
	a.note("all NetworkPolicies come into force, and the controller accepts the traffic of pods ahead of the hosts' own filter rules")
	t := task(a.lead, "the file turns NetworkPolicies on", a.enforcePolicies())
	t.TakeBack = []step.Step{a.policySwitch(a.Now().Policies.Fallback(), step.AffectsNetwork)}
	a.addPolicyStage(t)
}

func (a *applier) removePolicies(to netpolicy.State, reason string) {
	s := a.policySwitch(to, step.WritesObjects).Changing(step.Altered("networkPolicies", "", "false"))
	if a.Now().Policies.Mode != "" {
		s = a.policySwitch(to, step.AffectsNetwork).Changing(step.Change{Kind: step.Removes, What: "networkPolicies", From: addsController.To})
	}
	a.addPolicyStage(task(a.lead, reason, s))
}

func (a *applier) updateController() {
	image, isUpdating := a.Now().PartOfNetwork(podparts.Policies)
	have := podnetwork.VersionOf(image)
	want := a.Spec.Versions[nodeinfo.KubeRouter]
	if want == "" || have == want && !isUpdating {
		return
	}
	if have != want && a.Spec.BundleLacksPolicies {
		a.skipForBundle("the cluster keeps kube-router " + textfile.Foreign(have))
		return
	}
	s := a.partUpdate(podparts.Policies, want).Also(step.NeedsRelease, step.VersionOf(nodeinfo.KubeRouter, want))
	a.addPolicyStage(task(a.lead, "the cluster has kube-router "+textfile.Foreign(have), s))
}
