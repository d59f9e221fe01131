package cluster

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
)

// concern is one thing for which a status needs attention.
type concern struct {
	faults.Finding
	// damage is what the finding describes, or nil.
	damage *nodeinfo.Damage
	// servers are those that fail on a machine which is down.
	servers []string
}

// subject identifies a concern across runs, whatever its wording.
type subject struct {
	code        faults.Symptom
	node, thing string
}

func (c concern) subject() subject {
	switch {
	case c.damage == nil && c.Code == faults.EndpointDown: // its thing is the likely cause
		return subject{code: c.Code}
	case c.damage == nil:
		return subject{code: c.Code, node: c.Node, thing: c.Thing}
	case c.damage.Kind == nodeinfo.KindMachine: // which is all that shows of it without the API
		return subject{code: hostNotSetUp, node: c.Node}
	}
	return subject{code: faults.Symptom(c.damage.Kind), node: c.Node, thing: c.Thing}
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
		f := faults.Finding{Code: faults.APIDown, What: "no control plane reaches the API", Why: r.Error}
		list = append(list, concern{Finding: f.With(askStatus())})
	}
	for _, h := range r.Hosts {
		if h.symptom != "" {
			f := faults.Finding{Code: h.symptom, Node: h.Name, What: h.Name + ": " + h.Problem, Fix: faults.Words(h.Fix...)}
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
		isShared := f.Code == faults.MachineDown && f.Node == ""
		if !isShared && !slices.ContainsFunc(s.Damage, describes) {
			list = append(list, concern{Finding: f})
		}
	}
	for _, f := range s.EachMachine() {
		hasOwn := slices.ContainsFunc(s.Findings, func(own faults.Finding) bool { return own.Code == f.Code && own.Node == f.Node })
		if !hasOwn {
			list = append(list, concern{Finding: f.With(askStatus())})
		}
	}
	for i, c := range list {
		if c.is(faults.MachineDown) {
			list[i].servers = s.FailingServers(c.Node)
		}
	}
	return list
}

func askStatus() faults.Action {
	return faults.Operator.Look("see what is wrong", "hactl cluster status")
}

// is reports whether a concern has one of the codes.
func (c concern) is(codes ...faults.Symptom) bool { return slices.Contains(codes, c.Code) }

// isOfPods reports whether a concern is about one of these kinds of failing pods.
func (c concern) isOfPods(things ...string) bool {
	return c.is(faults.PodsFailing) && slices.Contains(things, c.Thing)
}

func isAPIDown(c concern) bool { return c.is(faults.APIDown, faults.APIForbidden) }

func isOutage(c concern) bool { return c.is(faults.EndpointDown, split.Symptom, plan.RecoverySymptom) }

func isDamageOrEndpoint(c concern) bool {
	return c.damage != nil && !isForPlans(*c.damage) || c.is(faults.EndpointDown)
}

func differsFromFile(c concern) bool { return c.is(faults.ProtectionOff, faults.CopiesDiffer) }

// isForRepair leaves out what only another command can end.
func isForRepair(c concern) bool {
	return !c.is(hostStopped, hostNotSetUp, hostFailing, faults.BalancerStale, faults.HolderWrong, faults.RouterIDClash)
}

// isNoRunsFault reports whether a concern comes from a tenant, from a choice that is the operator's, or from a default
// that nobody has asked for. A stalled rollout only follows from nodes, which have their own findings.
func isNoRunsFault(c concern) bool {
	if c.damage != nil {
		return isHarmless(*c.damage)
	}
	isOfTenant := c.is(faults.WebhookDown, faults.PortDiverted) || c.isOfPods(check.TenantPods)
	isChoice := c.is(faults.PoliciesUnchosen, faults.TwoMembers, faults.KubeVIPMissing)
	return isOfTenant || isChoice || c.is(faults.DefaultFailed, faults.RolloutStalled, hostBusy)
}

// comesWithTime reports whether a concern builds up over hours or days. It is older than a run, even one that could
// not see it beforehand, or whose snapshot has brought it back.
func comesWithTime(c concern) bool {
	return c.is(faults.CertExpiring, faults.RenewalFailed, faults.SnapshotOverdue, faults.RestoreFailed, faults.DatabaseLarge)
}
