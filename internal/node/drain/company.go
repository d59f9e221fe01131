package drain

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// judgeCompany finds the two rules of the scheduler by which a drain's own guards would keep a
// replacement from starting.
func (s *surveyor) judgeCompany(f *finding, g *group) {
	p := g.pods[0]
	g.Spread = slices.ContainsFunc(p.Spec.TopologySpreadConstraints, func(c corev1.TopologySpreadConstraint) bool {
		return c.WhenUnsatisfiable == corev1.DoNotSchedule
	})
	if !g.Exposed() || g.Movable == 0 || g.Desired <= 1 || g.Obstacle == nodeinfo.Refused {
		return
	}
	for _, other := range f.pods {
		if other != p && (s.isDrawnTo(p, other) || f.shareADisk(p, other)) {
			g.Obstacle, g.Detail = nodeinfo.Together, "its pods must share a node with "+other.Name+", so they move together"
			return
		}
	}
}

// isDrawnTo reports whether a pod must be near another, in a domain that has no other node.
func (s *surveyor) isDrawnTo(p, other *corev1.Pod) bool {
	if p.Spec.Affinity == nil || p.Spec.Affinity.PodAffinity == nil {
		return false
	}
	own := slices.IndexFunc(s.nodes, func(n corev1.Node) bool { return n.Name == p.Spec.NodeName })
	terms := p.Spec.Affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	return own >= 0 && slices.ContainsFunc(terms, func(term corev1.PodAffinityTerm) bool {
		isNeighbor := func(n corev1.Node) bool {
			return n.Name != p.Spec.NodeName && n.Labels[term.TopologyKey] == s.nodes[own].Labels[term.TopologyKey]
		}
		return selects(term, p, other) && !slices.ContainsFunc(s.nodes, isNeighbor)
	})
}

// shareADisk reports whether two pods use a volume that only one node can have at a time.
func (f *finding) shareADisk(p, other *corev1.Pod) bool {
	return slices.ContainsFunc(f.volumes[p.UID], func(v *corev1.PersistentVolume) bool {
		single := v.Spec.CSI != nil && slices.Equal(v.Spec.AccessModes, []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce})
		return single && slices.ContainsFunc(f.volumes[other.UID], func(w *corev1.PersistentVolume) bool { return w.Name == v.Name })
	})
}
