package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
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
		s.apply().exits(faults.CodePreflight, "cp-3: its clock differs")
		s.in.Lost = nil
		s.repair().exits(faults.CodeFailed, "cp-3 cannot join again", "its clock differs", "timedatectl")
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
				s.repair().exits(1, prefix+"3 is not in service", prefix+"2 does not answer", "only once a control plane reaches the API").lacks("fix    hactl cluster apply\n")
			})
		})
	}
}

func TestRepairAdvisesNoApplyThatRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		example string
		harm    func(*site)
	}{
		"CorruptMember":   {"stacked", func(s *site) { s.wipe("cp-3"); s.spoilMember("cp-2") }},
		"CorruptEtcdHost": {"external-etcd", func(s *site) { s.wipe("etcd-3"); s.spoilMember("etcd-2") }},
		"Worker":          {"stacked", func(s *site) { s.wipe("worker-1"); s.powerOff("cp-2", "cp-3") }},
		"PlaneOfExternal": {"external-etcd", func(s *site) { s.wipe("cp-3"); s.powerOff("etcd-2", "etcd-3") }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				s.apply().exits(0)
				c.harm(s)
				seen := s.repair()
				if applied := s.apply(); applied.code != 0 && strings.Contains(seen.text, "fix    hactl cluster apply\n") {
					s.Errorf("repair says:\n%s\napply exits %d:\n%s", seen.text, applied.code, applied.text)
				}
			})
		})
	}
}

// Three of five members are left, so etcd has its quorum.
func TestRepairBesideAWrongClockBeginsNoJoinThatFails(t *testing.T) {
	for name, ahead := range map[string]time.Duration{"RightClock": 0, "WrongClock": 3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.createFiveStrictPlanes()
				s.wipe("cp-3")
				s.wipe("cp-4")
				s.Machines["cp-3"].ClockAhead = ahead
				if ahead == 0 {
					s.repair().exits(0, "Repaired.")
					return
				}
				s.repair().exits(faults.CodeFailed, "cp-3 cannot join again", "its clock differs", "first see to cp-3")
				s.neverRan("cp-4: hactl join")
				s.Machines["cp-3"].ClockAhead = 0
				s.repair().exits(0, "Repaired.")
			})
		})
	}
}

func TestRepairJudgesTheFilesOfAnotherPodNetworkAsApplyDoes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.wipe("cp-3")
		s.Machines["cp-3"].CNIFiles = []string{"05-cilium.conflist"}
		s.in.Lost = []string{"cp-3"}
		s.apply().exits(faults.CodeUnsafe, "it has another pod network")
		s.in.Lost = nil
		s.repair().exits(faults.CodeFailed, "cp-3 cannot join again", "05-cilium.conflist").neverRan("cp-3: hactl join")
	})
}

// A host that the file adds has no vote.
func TestRepairClaimsNoLostQuorumForANewHost(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.add("etcd-4", "etcd")
		s.powerOff("etcd-2", "cp-1", "cp-2", "cp-3")
		s.repair().exits(faults.CodeFailed, "etcd-4 is not in service").lacks("etcd has no quorum")
	})
}

func TestRepairBesideADeadMemberBeginsNoJoinThatFails(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFiveStrictPlanes()
		s.powerOff("cp-3")
		s.wipe("cp-4")
		s.repair().exits(faults.CodeFailed, "cp-4 cannot join again", "first see to cp-3").lacks("cp-1 cannot join").unchanged()
	})
}
