package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

// The pods of these tests: one that moves or is replaced, and one that stays on worker-1.
const (
	movingPod = "shop/db-0"
	steadyPod = "shop/web-0"
)

const sqlDatastore = "datastore: {type: postgres, endpoint: 'db.example.com:5432/kubernetes', user: hactl, passwordFile: /etc/password}"

// withPods creates a cluster with three workers, and returns a snapshot in which a node has movingPod.
func (s *site) withPods(node string) cluster.Snapshot {
	s.addWorkers(3)
	s.apply().exits(0)
	s.PlacePod(steadyPod, "worker-1")
	s.PlacePod(movingPod, node)
	return s.withOldSnapshot()
}

// watchPods fails the test if a change leaves movingPod on two hosts, or stops steadyPod.
func (s *site) watchPods() {
	s.After = func(change string) {
		if copies := s.Copies(movingPod); len(copies) > 1 {
			s.Errorf("after %.60q, %s runs on %q", change, movingPod, copies)
		}
		if len(s.Copies(steadyPod)) != 1 {
			s.Errorf("after %.60q, %s does not run", change, steadyPod)
		}
	}
}

func (s *site) runsOnlyOn(host string) {
	s.Helper()
	equal(s, "second copies", nil, s.StartedTwice())
	equal(s, "hosts of "+movingPod, []string{host}, s.Copies(movingPod))
}

// lagBehindMove loses the first two members after movingPod has moved to worker-3, which the third one has missed.
func (s *site) lagBehindMove(prefix string) {
	s.withPods("worker-2")
	s.powerOff(prefix + "3")
	s.PlacePod(movingPod, "worker-3")
	s.powerOff(prefix+"1", prefix+"2")
	s.powerOn(prefix + "3")
	s.in.Lost = []string{prefix + "1", prefix + "2"}
}

// failScript makes a host's commands with a word fail.
func (s *site) failScript(host, word string) {
	s.Before = func(m *clustertest.Machine, line string) error {
		if m.Hostname == host && slices.Contains(strings.Fields(line), word) {
			return errors.New("the runtime does not answer")
		}
		return nil
	}
}

func TestGoingBackRunsNoPodTwice(t *testing.T) {
	for name, c := range map[string]struct{ example, saved, now, want string }{
		"OnAControlPlaneThatIsReset": {example: "stacked", saved: "cp-2", want: "worker-3"},
		"MovedBetweenWorkers":        {example: "stacked", saved: "worker-2", now: "worker-3", want: "worker-2"},
		"MovedToAControlPlane":       {example: "stacked", saved: "worker-2", now: "cp-3", want: "worker-2"},
		"MovedWithEtcdHosts":         {example: "external-etcd", saved: "worker-2", now: "worker-3", want: "worker-2"},
		"OnAPlaneOfEtcdHosts":        {example: "external-etcd", saved: "worker-2", now: "cp-2", want: "worker-2"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				from := s.withPods(c.saved)
				if c.now != "" {
					s.PlacePod(movingPod, c.now)
				}
				s.watchPods()
				s.goBackTo(from).exits(0).neverRan("worker-1: stop")
				s.runsOnlyOn(c.want)
			})
		})
	}
}

func TestRestoreOnNewHostsRunsNoPodTwice(t *testing.T) {
	for _, datastore := range []string{"", sqlDatastore} {
		simulate(t, "stacked", func(s *site) {
			s.set("HighAvailability", datastore)
			from := s.withPods("worker-2")
			s.PlacePod(movingPod, "worker-3")
			s.withholdHactl("worker-3")
			for _, name := range planes {
				s.wipe(name)
			}
			s.watchPods()
			s.recover(from).exits(0).ran("worker-3: stop-unknown-pods", "cp-1: recover --yes")
			s.runsOnlyOn("worker-2")
		})
	}
}

func TestLostQuorumRunsNoPodTwice(t *testing.T) {
	for example, prefix := range memberPrefixes {
		simulate(t, example, func(s *site) {
			s.lagBehindMove(prefix)
			s.watchPods()
			s.in.AllowDataLoss = true
			s.recover(cluster.Snapshot{}).exits(0).ran("worker-3: stop-unknown-pods", prefix+"3: recover --yes", "worker-3: restart-system-pods")
			s.neverRan("worker-1")
			s.runsOnlyOn("worker-2")
		})
	}
}

func TestLostQuorumLeavesNodesWithItsDataAlone(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.withPods("worker-2")
		s.powerOff("etcd-1", "etcd-2")
		s.recoverWithout("etcd-1", "etcd-2").exits(0)
		for _, part := range []string{"node stop", "node resume", "kubelet", "-pods"} {
			s.neverRan(part)
		}
	})
}

func TestSecondSurvivorEndsItsPodsBeforeTheRebuild(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.withPods("cp-5")
		s.powerOff(planes...)
		s.watchPods()
		s.recoverWithout(planes...).exits(0).ran("cp-5: stop-pods", "cp-4: recover --yes")
		s.runsOnlyOn("worker-3")
	})
}

// The workers follow the recovered cp-3 until it stops, and then the old majority.
func TestEndOfSplitRunsNoPodTwice(t *testing.T) {
	for example, prefix := range memberPrefixes {
		simulate(t, example, func(s *site) {
			s.withPods("worker-2")
			s.powerOff(prefix+"1", prefix+"2")
			s.recoverWithout(prefix+"1", prefix+"2").exits(0)
			s.PlacePod(movingPod, "worker-3")
			s.powerOn(prefix+"1", prefix+"2")
			s.watchPods()
			s.recoverWithout(prefix+"3").exits(0).ran("worker-3: stop-unknown-pods", prefix+"3: node stop")
			s.runsOnlyOn("worker-2")
		})
	}
}

func TestInterruptedRecoveryRunsNoPodTwice(t *testing.T) {
	for example := range memberPrefixes {
		for _, exchange := range []string{"stop-unknown-pods", "start kubelet", "recover --yes", "renumber-pods"} {
			t.Run(example+"/"+exchange, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					from := s.withPods("worker-2")
					s.PlacePod(movingPod, "worker-3")
					s.watchPods()
					s.killedBefore(exchange, func() outcome { return s.goBackTo(from) })
					s.goBackTo(from).exits(0)
					s.runsOnlyOn("worker-2")
				})
			})
		}
	}
}

func TestRollbackStartsTheStoppedPodsAgain(t *testing.T) {
	for example := range memberPrefixes {
		simulate(t, example, func(s *site) {
			from := s.withPods("worker-2")
			s.PlacePod(movingPod, "worker-3")
			s.watchPods()
			s.killedBefore("start kubelet", func() outcome { return s.goBackTo(from) })
			s.in.Rollback = true
			s.recover(cluster.Snapshot{}).exits(0)
			s.runsOnlyOn("worker-3")
		})
	}
}

func TestControlPlaneWhosePodsDoNotEndStopsTheRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.PlacePod(movingPod, "worker-3")
		s.failScript("cp-2", "stop-pods")
		s.goBackTo(from).exits(1, "cp-2", "run the same").ran("worker-3: stop-unknown-pods", "worker-3: systemctl start kubelet")
		s.neverRan("recover --yes")
		s.Before = nil
		s.goBackTo(from).exits(0)
		s.runsOnlyOn("worker-2")
	})
}

func TestWorkerWhosePodsDoNotEndIsNamed(t *testing.T) {
	for _, failing := range []string{"crictl", "stop-unknown-pods"} {
		simulate(t, "stacked", func(s *site) {
			from := s.withPods("worker-2")
			s.PlacePod(movingPod, "worker-3")
			s.Before = func(m *clustertest.Machine, line string) error {
				if m.Hostname == "worker-3" && (strings.HasPrefix(line, failing) || strings.Contains(line, " "+failing+" /")) {
					return errors.New("the runtime does not answer")
				}
				return nil
			}
			s.goBackTo(from).exits(1, "pods on worker-3", "may have run twice").ran("worker-3: systemctl restart kubelet")
			equal(s, "second copies", 1, len(s.StartedTwice()))
			s.allHave(planes, "old")
			s.diagnose().lacks(goingBackIsUnfinished)
		})
	}
}

func TestPodsThatCannotBeReadAreStopped(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.PlacePod(movingPod, "worker-3")
		s.SealsPods = true
		s.goBackTo(from).exits(0, "cannot decrypt or decode 2 pods").ran("worker-1: stop-unknown-pods", "cp-1: recover --yes")
		s.runsOnlyOn("worker-2")
		equal(s, "hosts of "+steadyPod, []string{"worker-1"}, s.Copies(steadyPod))
	})
}

func TestPlanNamesWhereAPodMayRunTwice(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withPods("worker-2")
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(0).lacks("may run twice if")
		s.powerOff("worker-2")
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		s.recoverPlan(from).exits(0, "may run twice if it still runs on worker-2, which hactl does not reach",
			"may run twice if it still runs on worker-1, which the file does not list")
		s.recover(from).exits(0)
	})
}

func TestNewerControlPlaneGetsItsRoleAndItsTaint(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.add("cp-4", "control-plane")
		s.apply().exits(0)
		joined := *s.Nodes["cp-4"]
		time.Sleep(time.Hour)
		s.goBackTo(from).exits(0).neverRan("nodes cp-1")
		equal(s, "its role", true, s.Nodes["cp-4"].IsControlPlane())
		equal(s, "its taints", joined.Taints, s.Nodes["cp-4"].Taints)
	})
}

func TestNodeThatASurvivorLacksIsReconnected(t *testing.T) {
	for name, c := range map[string]struct {
		example, prefix, node string
		isControlPlane        bool
	}{
		"Worker":       {example: "stacked", prefix: "cp-", node: "worker-2"},
		"ControlPlane": {example: "external-etcd", prefix: "etcd-", node: "cp-2", isControlPlane: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				s.addWorkers(2)
				s.apply().exits(0)
				s.powerOff(c.prefix+"1", c.prefix+"2")
				delete(s.Nodes, c.node)
				s.recoverWithout(c.prefix+"1", c.prefix+"2").exits(0).ran(c.node + ": restart-system-pods")
				s.neverRan("worker-1")
				equal(s, "its role", c.isControlPlane, s.Nodes[c.node].IsControlPlane())
			})
		})
	}
}

func TestDatabaseThatIsNotEmptyCostsNoPod(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability", sqlDatastore)
		from := s.withPods("worker-2")
		s.PlacePod(movingPod, "worker-3")
		for _, name := range planes {
			s.wipe(name)
		}
		s.failOn("cp-1", "recover --yes", errors.New("the database is not empty"))
		s.recover(from).exits(1, "not empty").neverRan("-pods")
		s.runsOnlyOn("worker-3")
	})
}
