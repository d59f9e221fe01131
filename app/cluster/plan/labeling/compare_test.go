package labeling_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/spec"
)

func TestControlPlaneFollowsRunPodsOnControlPlanes(t *testing.T) {
	const hidden = "node.kubernetes.io/exclude-from-external-load-balancers"
	var (
		silent   spec.Labeling
		listed   = spec.Labeling{Decides: true}
		runsPods = spec.Labeling{Decides: true, RunsPods: true, Balanced: true}
		asJoined = []string{spec.PlaneTaint, hidden + "="}
	)
	for _, c := range []struct {
		reason    string
		has       []string
		old, next spec.Labeling
		want      labeling.Edit
	}{
		{"the setting is added", asJoined, silent, runsPods, labeling.Edit{Labels: []string{hidden + "-"}, Taints: []string{spec.PlaneTaint + "-"}}},
		{"it stays", nil, runsPods, runsPods, labeling.Edit{}},
		{"someone has put the taint back", []string{spec.PlaneTaint}, runsPods, runsPods, labeling.Edit{Taints: []string{spec.PlaneTaint + "-"}}},
		{"it is removed", nil, runsPods, silent, labeling.Edit{Labels: []string{hidden + "="}, Taints: []string{spec.PlaneTaint}}},
		{"someone has removed the taint by hand", nil, silent, silent, labeling.Edit{}},
		{"also under a list of taints that stays", nil, listed, listed, labeling.Edit{}},
	} {
		got := labeling.Comparison{Has: c.has, Old: c.old, Want: c.next, IsControlPlane: true, RegistersTainted: !c.next.RunsPods}.Edit()
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}
