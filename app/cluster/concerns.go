package cluster

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/plan/diagnosis"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/split"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
)

// concern is one thing for which a status needs attention.
type concern struct {
	phases.Finding
	// damage is what the finding describes, or nil.
	damage *nodeinfo.Damage
	// servers are those that fail on a machine which is down.
	servers []string
}

// subject identifies a concern across runs, whatever its wording.
type subject struct {
	code        phases.Symptom
	node, thing string
}

func (c concern) subject() subject {
	switch {
	case c.damage == nil && c.Code == phases.EndpointDown: // its thing is the likely cause
		return subject{code: c.Code}
	case c.damage == nil:
		return subject{code: c.Code, node: c.Node, thing: c.Thing}
	case c.damage.Kind == nodeinfo.KindMachine: // which is all that shows of it without the API
		return subject{code: hostNotSetUp, node: c.Node}
	}
	return subject{code: phases.Symptom(c.damage.Kind), node: c.Node, thing: c.Thing}
}

// extent returns a subject for each node and each server that a concern is about, so that one which spreads is new.
func (c concern) extent() (list []subject) {
	whole := c.subject()
	for _, node := range c.Affected {
		list = append(list, subject{code: whole.code, node: node, thing: whole.thing})
	}
	if len(list) == 0 {
		list = append(list, whole)
	}
	for _, server := range c.servers {
		list = append(list, subject{code: whole.code, node: whole.node, thing: server})
	}
	if c.isOfPods(check.DNSPods) { // a drain moves them, so only their number counts
		return slices.Repeat([]subject{{code: whole.code, thing: whole.thing}}, len(list))
	}
	return list
}

// concerns returns all that keeps a status from being healthy, the causes first. A split or an unfinished recovery
// comes before all, and takes the place of the symptoms.
func (r *StatusResult) concerns(seen *observe.Examination) (list []concern) {
	if seen.Obstacle != nil {
		list = append(list, concern{Finding: *seen.Obstacle})
	}
	for _, d := range r.Damage {
		list = append(list, concern{Finding: health.Finding(d, diagnosis.RepairCommand), damage: &d})
	}
	if seen.Obstacle == nil && r.Cluster != nil && r.Cluster.Report != nil {
		list = append(list, symptomsOf(r.Cluster)...)
	}
	if r.Error != "" && !slices.ContainsFunc(list, isAPIDown) {
		f := phases.Finding{Code: phases.APIDown, What: "no control plane reaches the API", Why: r.Error}
		list = append(list, concern{Finding: f.With(askStatus())})
	}
	for _, h := range r.Hosts {
		if h.symptom != "" {
			f := phases.Finding{Code: h.symptom, Node: h.Name, What: h.Name + ": " + h.Problem, Fix: nodeinfo.Words(h.Fix...)}
			list = append(list, concern{Finding: f})
		}
	}
	return list
}

// symptomsOf returns the findings that are no damage. One about many machines becomes a concern for each of them,
// because their number decides whether they share a finding.
func symptomsOf(s *health.Status) (list []concern) {
	for _, f := range s.Findings {
		describes := func(d nodeinfo.Damage) bool { return f.Code == "" && f.Node == d.Node && f.Thing == d.Thing }
		isShared := f.Code == phases.MachineDown && f.Node == ""
		if !isShared && !slices.ContainsFunc(s.Damage, describes) {
			list = append(list, concern{Finding: f})
		}
	}
	for _, f := range s.EachMachine() {
		hasOwn := slices.ContainsFunc(s.Findings, func(own phases.Finding) bool { return own.Code == f.Code && own.Node == f.Node })
		if !hasOwn {
			list = append(list, concern{Finding: f.With(askStatus())})
		}
	}
	for i, c := range list {
		if c.is(phases.MachineDown) {
			list[i].servers = s.FailingServers(c.Node)
		}
	}
	return list
}

func askStatus() nodeinfo.Action {
	return nodeinfo.Operator.Look("see what is wrong", "hactl cluster status")
}

// is reports whether a concern has one of the codes.
func (c concern) is(codes ...phases.Symptom) bool { return slices.Contains(codes, c.Code) }

// isOfPods reports whether a concern is about one of these kinds of failing pods.
func (c concern) isOfPods(things ...string) bool {
	return c.is(phases.PodsFailing) && slices.Contains(things, c.Thing)
}

func isAPIDown(c concern) bool { return c.is(phases.APIDown, phases.APIForbidden) }

func isOutage(c concern) bool { return c.is(phases.EndpointDown, split.Symptom, plan.RecoverySymptom) }

func isDamageOrEndpoint(c concern) bool {
	return c.damage != nil && !isForPlans(*c.damage) || c.is(phases.EndpointDown)
}

func lacksProtection(c concern) bool { return c.is(phases.ProtectionOff) }

func differsFromFile(c concern) bool { return c.is(phases.ProtectionOff, phases.CopiesDiffer) }

// isForRepair leaves out what only another command can end.
func isForRepair(c concern) bool {
	return !c.is(hostStopped, hostNotSetUp, hostFailing, phases.BalancerStale, phases.HolderWrong, phases.RouterIDClash)
}

// isNoRunsFault reports whether a concern comes from a tenant, from a choice that is the operator's, or from a default
// that nobody has asked for. A stalled rollout only follows from nodes, which have their own findings.
func isNoRunsFault(c concern) bool {
	if c.damage != nil {
		return isHarmless(*c.damage)
	}
	isOfTenant := c.is(phases.WebhookDown, phases.PortDiverted) || c.isOfPods(check.TenantPods)
	isChoice := c.is(phases.PoliciesUnchosen, phases.TwoMembers, phases.KubeVIPMissing)
	return isOfTenant || isChoice || c.is(phases.DefaultFailed, phases.RolloutStalled, hostBusy)
}

// comesWithTime reports whether a concern builds up over hours or days. It is older than a run, even one that could
// not see it beforehand, or whose snapshot has brought it back.
func comesWithTime(c concern) bool {
	return c.is(phases.CertExpiring, phases.RenewalFailed, phases.SnapshotOverdue, phases.RestoreFailed, phases.DatabaseLarge)
}
