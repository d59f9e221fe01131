package view_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestOnlyHactlsKubeletOnABareMachineIsLeftOver(t *testing.T) {
	for _, c := range []struct {
		reason  string
		role    nodeinfo.Role
		kubelet nodeinfo.Kubelet
		want    bool
	}{
		{"after a reset", nodeinfo.None, nodeinfo.Kubelet{Installed: "v1.35.4"}, true},
		{"it is the right one", nodeinfo.None, nodeinfo.Kubelet{Installed: "v1.37.1"}, false},
		{"there is none", nodeinfo.None, nodeinfo.Kubelet{}, false},
		{"it belongs to a package", nodeinfo.None, nodeinfo.Kubelet{Installed: "v1.35.4", Packaged: true}, false},
		{"a node needs a drain first", nodeinfo.Worker, nodeinfo.Kubelet{Installed: "v1.35.4"}, false},
	} {
		h := &view.HostState{Facts: nodeinfo.Facts{Role: c.role, Kubelet: c.kubelet}}
		if got := h.HasLeftoverKubelet("v1.37.1"); got != c.want {
			t.Errorf("%s: got %t", c.reason, got)
		}
	}
}
