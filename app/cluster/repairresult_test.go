package cluster

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestOnlyMendedDamageIsCalledRepaired(t *testing.T) {
	for _, mended := range [][]nodeinfo.Damage{nil, {{Thing: "containerd.service", Condition: nodeinfo.Stopped}}} {
		r := &RepairResult{Plan: step.Plan{Stages: []step.Stage{{}}}, Mended: mended}
		var text strings.Builder
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(text.String(), "Repaired.") != (len(mended) > 0) {
			t.Errorf("with %d mended: %s", len(mended), &text)
		}
	}
}
