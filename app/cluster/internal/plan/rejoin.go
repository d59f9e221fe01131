package plan

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/drain"
)

// IdentityKey is the file by which a Node knows its machine. A reset keeps it.
const IdentityKey = config.KubernetesDir + "/node/identity.key"

// ofEmptied returns the damage of a machine that has lost all of its node, although the cluster
// still lists it at that address, or has the Node of replaceNode, which has none.
func (d *Diagnosis) ofEmptied(h spec.Host) []nodeinfo.Damage {
	f := d.Hosts[h.Name]
	if f == nil || d.Status == nil || !h.Role.IsNode() || f.Busy != "" || !(&view.HostState{Facts: *f}).Bare() {
		return nil
	}
	listed := slices.ContainsFunc(d.Status.Nodes.Items, func(n health.Node) bool {
		return n.Name == h.Name && (n.Address == "" || n.Address == h.Address.String() && n.ControlPlane() == (h.Role == spec.ControlPlane))
	})
	if !listed {
		return nil
	}
	damage := nodeinfo.Damage{
		Node: h.Name, Kind: nodeinfo.KindMachine, Thing: "everything that made it a node", Condition: nodeinfo.Missing,
		Evidence: []string{"the cluster lists it, but the machine has been reset or reinstalled"},
	}
	// A strict cluster admits nobody without a token, which a worker does not get on its own word.
	canLend := d.signer(h).Name != "" && d.Spec.Cluster.NodeIdentity != config.IdentityStrict
	if h.Role == spec.ControlPlane || canLend {
		damage.Remedies = []nodeinfo.Remedy{nodeinfo.Join}
	} else {
		damage.Fix = []string{"if you trust the machine with a token: hactl cluster apply --lost " + h.Name}
	}
	return []nodeinfo.Damage{damage}
}

// joinAgain is the last remedy, for machines that have nothing left to mend.
func (r *repairer) joinAgain() {
	hosts := where(r.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Join)
	})
	if len(hosts) == 0 {
		return
	}
	const reason = "it has lost everything that made it a node"
	cluster := r.State.Cluster.Config
	r.add(step.Stage{Name: "prepare", Pace: step.Parallel}, tasks(hosts, reason, func(h spec.Host) []step.Step {
		return slices.Concat(r.install(h), r.writeFiles(h), r.setUp(h, cluster))
	})...)
	// A worker that is still the same machine keeps its Node, with the labels that others have set.
	replaced := where(hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane || r.Facts(h).Files[IdentityKey] == ""
	})
	r.add(step.Stage{Name: "remove lost", Pace: step.Serial}, tasks(replaced, reason, func(h spec.Host) []step.Step {
		return r.replaceNode(h)
	})...)

	planes := where(hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane })
	r.Endpoint = r.joinEndpoint(cluster)
	r.admit(planes)
	workers := where(hosts, func(h spec.Host) bool { return h.Role == spec.Worker })
	r.add(step.Stage{Name: "join", Pace: step.Parallel}, tasks(workers, reason, r.joinWithLoan)...)
}

// joinWithLoan returns the steps of a join without a token, which could get a worker the certificate of any node.
func (r *repairer) joinWithLoan(h spec.Host) []step.Step {
	loan := r.loan(h)
	loan.Path = spec.DiscoveryFile
	input := r.encoded(kubeadm.EncodeJoin(r.Spec.Join(h, spec.Invitation{})))
	return []step.Step{loan, joinCommand(h).Reading(input), removeFile(h, loan.Path)}
}

// replaceNode deletes the Node of an emptied machine. If that is to join again, a Node with the labels,
// taints and cordon that people have set waits for its kubelet, so that no pod gets there in between.
func (b *builder) replaceNode(h spec.Host) []step.Step {
	steps := []step.Step{b.releasingVolumes(b.forgetAfterReset(h), h)}
	next, marked := successorOf(b.Now().Nodes[h.Name])
	if h.Absent || !marked || b.Now().Config == nil {
		return steps
	}
	if b.Now().Config.NodeIdentity == config.IdentityStrict { // its approver gives no machine a Node that exists
		b.lateMarks = append(b.lateMarks, next)
		return steps
	}
	// A kubelet gives its taints only to a Node that it creates.
	taints := b.Spec.Registration(h).Taints
	if b.Spec.HasExternalProvider(h) {
		taints = append(slices.Clip(taints), corev1.Taint{Key: nodeinfo.UninitializedTaint, Value: "true", Effect: corev1.TaintEffectNoSchedule})
	}
	for _, t := range taints {
		if !slices.ContainsFunc(next.Spec.Taints, func(other corev1.Taint) bool { return t.MatchTaint(&other) }) {
			next.Spec.Taints = append(next.Spec.Taints, t)
		}
	}
	create := b.kubectl("create", "--filename", "-").does(step.WritesObjects).Titled("keep its labels, taints and cordon")
	return append(steps, create.Reading(b.encoded(json.Marshal(next))))
}

// markAfterJoin returns the steps that give a host's new Node the marks which could not wait for it.
func (b *builder) markAfterJoin(h spec.Host) (steps []step.Step) {
	for _, n := range where(b.lateMarks, func(n corev1.Node) bool { return n.Name == h.Name }) {
		if n.Spec.Unschedulable {
			steps = append(steps, b.kubectl("cordon", h.Name).does(step.WritesObjects))
		}
		for _, verb := range []string{"taint", "label"} {
			marks := where(slices.Sorted(slices.Values(marksOf(n))), func(mark string) bool { return isTaint(mark) == (verb == "taint") })
			steps = append(steps, b.markSteps(verb, step.AffectsPods, []spec.Host{h}, func(spec.Host) []string { return marks })...)
		}
	}
	return steps
}

// automaticMark matches the keys that a kubelet, a join or a controller sets by itself.
var automaticMark = regexp.MustCompile(`^((beta\.)?kubernetes\.io/(hostname|os|arch)|node-role\.kubernetes\.io/control-plane|` +
	`node\.(cloudprovider\.)?kubernetes\.io/(not-ready|unreachable|unschedulable|[a-z]+-pressure|network-unavailable|out-of-service|` +
	`exclude-from-external-load-balancers|uninitialized|shutdown))$`)

// successorOf returns a Node with only the marks of people, and whether there are any.
func successorOf(old corev1.Node) (next corev1.Node, marked bool) {
	next.APIVersion, next.Kind, next.Name = "v1", "Node", old.Name
	next.Labels = maps.Clone(old.Labels)
	maps.DeleteFunc(next.Labels, func(key, _ string) bool { return automaticMark.MatchString(key) })
	next.Spec.Taints = where(old.Spec.Taints, func(t corev1.Taint) bool { return !automaticMark.MatchString(t.Key) })
	next.Spec.Unschedulable = old.Spec.Unschedulable && !drain.Pending(&old)
	return next, len(next.Labels)+len(next.Spec.Taints) > 0 || next.Spec.Unschedulable
}
