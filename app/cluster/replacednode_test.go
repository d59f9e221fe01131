package cluster_test

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

// reinstallReservedWorker reinstalls worker-1 after someone has labeled, tainted and cordoned its Node.
func (s *site) reinstallReservedWorker() {
	s.apply().exits(0)
	n := s.Nodes["worker-1"]
	n.Labels["team"], n.Cordoned = "shop", true
	n.Taints = append(n.Taints, corev1.Taint{Key: "reserved", Effect: corev1.TaintEffectNoSchedule})
	s.wipe("worker-1")
	s.in.Lost = []string{"worker-1"}
}

func (s *site) taintKeysOfNode(name string) (list []string) {
	for _, t := range s.Nodes[name].Taints {
		list = append(list, t.Key)
	}
	slices.Sort(list)
	return list
}

func TestReplacedNodeAlsoGetsTheTaintsOfANewOne(t *testing.T) {
	for name, c := range map[string]struct {
		registration string
		want         []string
	}{
		"None":          {"", []string{"reserved"}},
		"Registration":  {"taints: [{key: starting, effect: NoSchedule}]", []string{"reserved", "starting"}},
		"CloudProvider": {"kubeletExtraArgs: [{name: cloud-provider, value: external}]", []string{nodeinfo.UninitializedTaint, "reserved"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.reinstallReservedWorker()
				s.edit("name: worker-1,", "name: worker-1, nodeRegistration: {"+c.registration+"},")
				s.apply().exits(0).ran("worker-1: join")
				equal(s, "taints", c.want, s.taintKeysOfNode("worker-1"))
				equal(s, "label", "shop", s.Nodes["worker-1"].Labels["team"])
				equal(s, "cordoned", true, s.Nodes["worker-1"].Cordoned)
			})
		})
	}
}

func TestReplacedNodeOfAStrictClusterIsReservedAgainAfterItsJoin(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability", "nodeIdentity: strict")
		s.reinstallReservedWorker()
		s.plan().exits(0, "kubectl cordon worker-1")
		s.apply().exits(0).neverRan("kubectl create")
		equal(s, "taints", []string{"reserved"}, s.taintKeysOfNode("worker-1"))
		equal(s, "label", "shop", s.Nodes["worker-1"].Labels["team"])
	})
}

func TestReplacedNodeIsCalledPoweredOffOnlyForItsVolumes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.reinstallReservedWorker()
		s.plan().exits(0, "node remove worker-1").lacks("--powered-off")
		s.Nodes["worker-1"].Volumes = 1
		s.plan().exits(0, "node remove worker-1 --force --powered-off")
	})
}

func TestRepairNamesTheCommandForAReinstalledEtcdHost(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.wipe("etcd-3")
		s.repair().exits(1, "hactl cluster apply --lost etcd-3")
		s.in.Lost = []string{"etcd-3"}
		s.apply().exits(0)
	})
}

// Three minutes are too much for the tokens of pods, and too little for a refusal by hactl join.
func TestRepairComparesTheClockOfAReinstalledControlPlane(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.wipe("cp-3")
		s.Machines["cp-3"].ClockAhead = 3 * time.Minute
		s.in.Lost = []string{"cp-3"}
		s.apply().exits(phases.CodePreflight, "cp-3: its clock differs")
		s.in.Lost = nil
		s.repair().exits(phases.CodeFailed, "cp-3 cannot join again", "its clock differs", "timedatectl")
		s.neverRan("cp-3: hactl join")
		s.Machines["cp-3"].ClockAhead = 0
		s.repair().exits(0, "Repaired.")
	})
}

func TestRepairAdvisesNoApplyThatRefusesWithoutAQuorum(t *testing.T) {
	for example, prefix := range map[string]string{"external-etcd": "etcd-", "stacked": "cp-"} {
		t.Run(example, func(t *testing.T) {
			simulate(t, example, func(s *site) {
				s.apply().exits(0)
				s.wipe(prefix + "3")
				s.powerOff(prefix + "2")
				s.repair().exits(1, prefix+"3 is not in service", "no quorum without "+prefix+"2").lacks("fix    hactl cluster apply\n")
			})
		})
	}
}
