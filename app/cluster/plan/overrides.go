package plan

import (
	"fmt"
	"slices"

	"github.com/hactl/hactl/config/textfile"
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
			return textfile.Foreign(l.Manager(field...))
		}
	}
	return ""
}
