package plan

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// replaceNode returns the steps that delete the Node of a machine which has been reset or reinstalled.
//
// If the machine is to join again, it keeps the labels, taints and cordon that people have set. A placeholder, a
// Node that has only those, waits for its kubelet, so that no pod gets there in between.
func (b *builder) replaceNode(h spec.Host) []step.Step {
	steps := []step.Step{b.releasingVolumes(b.forgetAfterReset(h), h)}
	kept, keepsAny := labeling.SetByPeople(b.Now().Nodes[h.Name])
	switch cluster := b.Now().Config; {
	case h.Absent, !keepsAny, cluster == nil:
		return steps
	case cluster.NodeIdentity == config.IdentityStrict: // its approver gives no machine a Node that exists
		b.keptForJoin = append(b.keptForJoin, kept)
		return steps
	}
	return append(steps, b.createPlaceholder(h, kept))
}

// createPlaceholder returns the step that creates a host's Node before its join. That also gets the kubelet's
// taints, because a kubelet gives them only to a Node that it creates.
func (b *builder) createPlaceholder(h spec.Host, node corev1.Node) step.Step {
	taints := b.Spec.Registration(h).Taints
	if b.Spec.HasExternalProvider(h) {
		uninitialized := corev1.Taint{Key: nodeinfo.UninitializedTaint, Value: "true", Effect: corev1.TaintEffectNoSchedule}
		taints = append(slices.Clip(taints), uninitialized)
	}
	for _, t := range taints {
		if !slices.ContainsFunc(node.Spec.Taints, func(other corev1.Taint) bool { return t.MatchTaint(&other) }) {
			node.Spec.Taints = append(node.Spec.Taints, t)
		}
	}
	create := b.kubectl("create", "--filename", "-").does(step.WritesObjects)
	return create.Titled("keep its labels, taints and cordon").Reading(b.encoded(json.Marshal(node)))
}

// restoreAfterJoin returns the steps that give a host's new Node what replaceNode has kept, in a cluster that
// allows no placeholder.
func (b *builder) restoreAfterJoin(h spec.Host) (steps []step.Step) {
	for _, kept := range where(b.keptForJoin, func(n corev1.Node) bool { return n.Name == h.Name }) {
		if kept.Spec.Unschedulable {
			steps = append(steps, b.kubectl("cordon", h.Name).does(step.WritesObjects))
		}
		edit := labeling.Setting(slices.Sorted(slices.Values(labeling.Of(kept))))
		if len(edit.Taints) > 0 {
			steps = append(steps, b.editGroup("taint", step.AffectsPods, []string{h.Name}, edit.Taints))
		}
		if len(edit.Labels) > 0 {
			steps = append(steps, b.editGroup("label", step.AffectsPods, []string{h.Name}, edit.Labels))
		}
	}
	return steps
}
