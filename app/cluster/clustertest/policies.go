package clustertest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
)

// Policies is what a cluster has of the policy controller.
type Policies struct {
	// State is "" without a ConfigMap, and Mode without a DaemonSet.
	State   netpolicy.State
	Mode    netpolicy.Mode
	Version string
	// Other is another DaemonSet that enforces NetworkPolicies.
	Other string
	// CutsOff names a node whose pods reach nothing while policies are enforced.
	CutsOff string
	// Ruled names the machines that report rules of the controller.
	Ruled []string
	// Offline says that the nodes cannot get its image.
	Offline bool
}

func (p *process) enforcePolicies() {
	p.Policies.State = netpolicy.On
	p.Policies.Mode = netpolicy.Enforce
	named := append(p.values("--kube-router-version"), p.Policies.Version, podparts.Policies.Software.Default())
	p.Policies.Version = cmp.Or(named...)
}

// installPolicies is the part of phase pod-network that comes before flannel.
func (p *process) installPolicies() error {
	have := p.Policies
	isUnset := cmp.Or(have.State, netpolicy.Unset) == netpolicy.Unset && have.Mode == ""
	isPossible := isUnset && !p.objects[flannel] && have.Other == ""
	isAskedFor := p.has("--network-policies=true")
	isDefault := !p.IsForeign && !p.has("--postpone-network-policies")
	switch isOff := p.has("--network-policies=false"); {
	case isOff && (isUnset || have.State == netpolicy.Off):
		p.Policies.State = netpolicy.Off
	case isOff:
		return refusal("--network-policies cannot change a cluster that has its pod network")
	case isAskedFor && have.Offline:
		p.enforcePolicies()
		return faults.CodeTimeout.Fault("the policy controller does not work", nil)
	case have.State == netpolicy.On, isPossible && (isAskedFor || isDefault):
		p.enforcePolicies()
	case isAskedFor:
		return refusal("hactl cannot enforce NetworkPolicies here")
	}
	return nil
}

func (p *process) switchPolicies() error {
	fallback := netpolicy.Controller{State: p.Policies.State}.Fallback()
	switch to := netpolicy.State(p.argv[3]); {
	case !p.serves(p.m):
		return faults.CodeFailed.Fault("the API does not answer", nil)
	case to == podnetwork.Clean:
		if p.Policies.State != netpolicy.On && p.Policies.Mode != netpolicy.Enforce {
			p.Policies.Mode = netpolicy.Remove
			p.removePolicies(fallback)
		}
	case to != netpolicy.On:
		p.removePolicies(to)
	case !p.objects[flannel]:
		return refusal("this cluster has no flannel that hactl has installed")
	case p.Policies.State != netpolicy.On && p.Policies.Other != "":
		return refusal("DaemonSet " + p.Policies.Other + " enforces NetworkPolicies already")
	case p.Policies.State != netpolicy.On && p.Policies.CutsOff == p.m.Hostname && !p.has("--skip-check"):
		p.removePolicies(fallback)
		return faults.CodeFailed.Fault("NetworkPolicies are not enforced: the controller has been removed again", nil)
	default:
		p.enforcePolicies()
	}
	return nil
}

func (p *process) removePolicies(to netpolicy.State) {
	p.Policies.State = to
	names := slices.Collect(maps.Keys(p.Nodes))
	isDown := func(name string) bool { return p.Machines[name] == nil || !p.Machines[name].runs() }
	if p.Policies.Mode != "" {
		p.Policies.Ruled = slices.DeleteFunc(p.Policies.Ruled, func(name string) bool { return !isDown(name) })
	}
	if p.Policies.Mode != "" && slices.ContainsFunc(names, isDown) {
		p.Policies.Mode = netpolicy.Remove
		return
	}
	p.Policies.Mode = ""
	p.Policies.Version = ""
}

func (p *process) addPolicyFacts(files map[string]string) {
	if slices.Contains(p.Policies.Ruled, p.m.Hostname) && slices.Contains(p.argv, netpolicy.RulesFile) {
		files[netpolicy.RulesFile] = Sum("nft\n")
	}
}

func (p *process) addPolicyStatus(status *health.Status) {
	status.PolicyEnforcer = p.Policies.Other
	if p.objects[flannel] && p.serves(p.m) {
		status.NetworkPolicies = string(cmp.Or(p.Policies.State, netpolicy.Unset))
	}
}

// items returns its objects as further items of a list.
func (c Policies) items() (text string) {
	name := podparts.Policies.Object
	if c.State != "" {
		text = fmt.Sprintf(`, {"kind": "ConfigMap", "metadata": {"name": %q}, "data": {%q: %q}}`, name, netpolicy.StateKey, c.State)
	}
	if c.Mode != "" {
		const set = `, {"kind": "DaemonSet", "metadata": {"name": %q},
			"spec": {"template": {"spec": {"containers": [{"image": %q, "env": [{"name": %q, "value": %q}]}]}}}}`
		text += fmt.Sprintf(set, name, podparts.Policies.Image("", c.Version), netpolicy.ModeVariable, c.Mode)
	}
	return text
}
