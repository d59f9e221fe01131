package health_test

import (
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func TestOnlyItsCauseExplainsASymptom(t *testing.T) {
	for name, c := range map[string]struct {
		damage   nodeinfo.Damage
		explains bool
	}{
		"Timer":     {nodeinfo.Damage{Node: "cp-2", Breaks: []string{"hactl-snapshots.timer"}}, false},
		"OneOfTwo":  {nodeinfo.Damage{Node: "cp-2", Breaks: []string{"kube-apiserver"}}, false},
		"OtherHost": {nodeinfo.Damage{Node: "cp-3", Breaks: []string{"etcd"}}, false},
		"Latent":    {nodeinfo.Damage{Node: "cp-2", Breaks: []string{"etcd"}, Latent: true}, false},
		"Member":    {nodeinfo.Damage{Node: "cp-2", Breaks: []string{"etcd"}}, true},
		"AllPods":   {nodeinfo.Damage{Node: "cp-2", Breaks: []string{nodeinfo.AnyPod}}, true},
	} {
		for _, wording := range []string{"cp-2: down", "cp-3: down", "thing is down"} {
			s := health.NewStatus(&health.Report{
				Node:       "cp-1",
				Etcd:       health.Etcd{Members: []health.Member{{Name: "cp-2", Error: "timeout"}}},
				APIServers: health.APIServers{Items: []health.APIServer{{Name: "cp-2", State: health.NotReady}}},
			})
			s.Findings[0].What, c.damage.Thing = wording, "thing"
			s.Explain([]nodeinfo.Damage{c.damage}, "hactl node repair")
			if len(s.Findings) != 2 || (len(s.Findings[1].Fix) == 0) != c.explains || s.Code() != faults.CodeFailed {
				t.Errorf("%s with %q: %+v", name, wording, s.Findings)
			}
		}
	}
}

func TestDamageReplacesTheFindingOfItsThing(t *testing.T) {
	for node, want := range map[string]int{"": 1, "cp-1": 1, "cp-2": 2} {
		s := &health.Status{Report: &health.Report{Node: "cp-1"}, Findings: []faults.Finding{{What: "any words", Thing: "thing"}}}
		s.Explain([]nodeinfo.Damage{{Node: node, Thing: "thing"}}, "hactl node repair")
		if len(s.Findings) != want {
			t.Errorf("damage of %q: %+v", node, s.Findings)
		}
	}
}

func TestUpgradeIsForEachControlPlane(t *testing.T) {
	found := health.Judge(&health.Report{APIServers: health.APIServers{Items: []health.APIServer{
		{Name: "cp-1", State: health.OK, Version: "v1.37.1"}, {Name: "cp-2", State: health.OK, Version: "v1.37.0"},
	}}})
	if len(found) != 1 || found[0].Fix.Commands()[0].Place != faults.EachControlPlane {
		t.Errorf("got %+v", found)
	}
}
