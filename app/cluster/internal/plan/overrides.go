package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
)

// ConfigMaps are those in kube-system that have the cluster's configuration. Each has it under
// the key. The name of a setting begins with that of its document, except for the ClusterConfiguration.
var ConfigMaps = []struct{ Name, Key, Document string }{
	{"kubeadm-config", "ClusterConfiguration", ""},
	{"kubelet-config", "kubelet", "kubeletConfiguration"},
	{"kube-proxy", "config.conf", "kubeProxyConfiguration"},
}

// override says that the plan undoes a change of someone else's.
func (b *builder) override(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(b.Overrides, line) {
		b.Overrides = append(b.Overrides, line)
	}
}

// managerOf returns who has last set a field of one of the objects in Cluster.Managed, or "".
func (b *builder) managerOf(kind, name string, field ...string) string {
	for _, l := range b.Now().Managed {
		if l.Kind == kind && l.Name == name {
			return phases.Foreign(l.Manager(field...))
		}
	}
	return ""
}

// noteMarkOverride names who has changed or removed a label or a taint that the plan sets.
func (b *builder) noteMarkOverride(h spec.Host, mark string, has []string, old spec.Marks) {
	what, field := "the label "+markKey(mark), []string{"metadata", "labels", markKey(mark)}
	if isTaint(mark) {
		what, field = "the taint "+markKey(mark), []string{"spec", "taints"}
	}
	i := slices.IndexFunc(has, func(other string) bool { return markKey(other) == markKey(mark) })
	switch {
	case i >= 0 && !slices.Contains(slices.Concat(old.Lasting, old.Initial), has[i]):
		b.override("%s has set %s of %s", cmp.Or(b.managerOf("Node", h.Name, field...), "someone"), what, h.Name)
	case i < 0 && slices.Contains(old.Lasting, mark):
		b.override("someone has removed %s of %s", what, h.Name)
	}
}

// ContestedNodes returns the nodes that have one of the file's labels or taints with another value.
func ContestedNodes(s *spec.Spec, c *view.Cluster) (names []string) {
	for _, h := range s.Present(spec.ControlPlane, spec.Worker) {
		marks, has := s.Marks(h), marksOf(c.Nodes[h.Name])
		contested := func(mark string) bool {
			return slices.ContainsFunc(has, func(other string) bool { return other != mark && markKey(other) == markKey(mark) })
		}
		if slices.ContainsFunc(marks.Lasting, contested) {
			names = append(names, h.Name)
		}
	}
	return names
}
