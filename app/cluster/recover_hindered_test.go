package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The returned members have the pod where it ran, so the repetition finds no stray.
func TestRepetitionStartsTheKubeletsThatAKilledRunHasStopped(t *testing.T) {
	for example, prefix := range memberPrefixes {
		t.Run(example, func(t *testing.T) {
			simulate(t, example, func(s *site) {
				s.lagBehindMove(prefix)
				s.in.AllowDataLoss = true
				s.killedBefore("start kubelet", func() outcome { return s.recover(cluster.Snapshot{}) })
				s.powerOn(prefix+"1", prefix+"2")
				s.recoverWithout().exits(0)
				s.runsOnlyOn("worker-3")
			})
		})
	}
}

func TestApplyStartsTheKubeletsOfARecoveryThatIsNoLongerNeeded(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.lagBehindMove("cp-")
		s.killedBefore("start kubelet", func() outcome { return s.recover(cluster.Snapshot{}) })
		s.powerOn("cp-1", "cp-2")
		s.in.Lost = nil
		s.apply().exits(0).ran("worker-3: systemctl start kubelet")
		s.runsOnlyOn("worker-3")
	})
}

func TestDeadAPIServerKeepsNoRecoveryOfEtcdHostsOpen(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.powerOff("etcd-1")
		s.wipe("etcd-2")
		s.Machines["cp-2"].Expired = true
		s.recoverWithout("etcd-1").ran("etcd-2: etcd join")
		s.diagnose().lacks("is not finished")
	})
}

func TestWorkerThatCannotBePreparedEndsItsPods(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.PlacePod(movingPod, "worker-3")
		s.Machines["worker-3"].Disk[nodeinfo.InstallPath] = "the previous release"
		s.Before = func(m *clustertest.Machine, line string) error {
			if m.Hostname == "worker-3" && strings.HasPrefix(line, "ln ") {
				return errors.New("read-only file system")
			}
			return nil
		}
		s.goBackTo(from).exits(1, "worker-3: install hactl")
		s.runsOnlyOn("worker-2")
	})
}

func TestEveryNodeThatAnswersEndsItsPods(t *testing.T) {
	for name, spoil := range map[string]func(*site){
		"UnfinishedJoin": func(s *site) { s.Machines["worker-3"].Unfinished = true },
		"Absent":         func(s *site) { s.markAbsent("worker-3") },
		"AbsentWithoutHactl": func(s *site) {
			s.markAbsent("worker-3")
			s.withholdHactl("worker-3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				from := s.withPods("worker-2")
				s.PlacePod(movingPod, "worker-3")
				spoil(s)
				s.goBackTo(from).exits(0)
				s.runsOnlyOn("worker-2")
				s.ran("worker-3: stop-unknown-pods", "worker-3: systemctl start kubelet")
			})
		})
	}
}

func TestPlanNamesASilentNodeThatIsYetToBeRemoved(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.powerOff("worker-3")
		s.markAbsent("worker-3")
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(0, "may run twice if it still runs on worker-3")
	})
}

func TestBrokenControlPlaneKeepsNoEtcdHostFromRejoining(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.lagBehindMove("etcd-")
		s.in.AllowDataLoss = true
		s.Before = func(m *clustertest.Machine, line string) error {
			needsRuntime := strings.Contains(line, "crictl") || strings.HasPrefix(line, "hactl node stop") || strings.HasPrefix(line, "hactl node resume")
			if m.Hostname == "cp-2" && needsRuntime {
				return errors.New("the runtime does not answer")
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(1, "cp-2", "the runtime does not answer")
		s.ran("etcd-3: recover --yes", "cp-1: node resume", "etcd-3: rm -f "+history.RecoveryFile)
	})
}

func TestGoingBackNamesEncryptionThatACommandHasTurnedOn(t *testing.T) {
	const command = "hactl cluster encryption enable"
	for name, test := range map[string]func(*site, cluster.Snapshot){
		"Plan": func(s *site, from cluster.Snapshot) {
			s.in.AllowDataLoss = true
			s.recoverPlan(from).exits(0, command)
		},
		"Repetition": func(s *site, from cluster.Snapshot) {
			s.killedBefore("recover --yes", func() outcome { return s.goBackTo(from) })
			s.goBackTo(from).exits(0, command)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				from := s.withOldSnapshot()
				s.encryption("enable").exits(0)
				test(s, from)
			})
		})
	}
}

func TestNodeOfAnotherClusterKeepsItsPods(t *testing.T) {
	for name, spoil := range map[string]func(*site){
		"UnfinishedJoin": func(s *site) { s.Machines["worker-3"].Unfinished = true },
		"Absent":         func(s *site) { s.markAbsent("worker-3") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				from := s.withPods("worker-2")
				s.PlacePod(movingPod, "worker-3")
				s.Machines["worker-3"].CACertHash = "sha256:" + clustertest.Sum("another CA")
				spoil(s)
				s.goBackTo(from).neverRan("worker-3: stop")
			})
		})
	}
}

func TestPlanNamesANodeThatIsLeftAlone(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.Machines["worker-3"].NodeName = "another"
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(1, "worker-3 is left alone", "may run twice if it still runs on worker-3")
	})
}
