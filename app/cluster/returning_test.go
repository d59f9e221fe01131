package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// recoverOnThird recovers the quorum without cp-1 and cp-2, which stay off.
func (s *site) recoverOnThird() {
	s.apply().exits(0)
	s.Data = "before"
	s.Machines["cp-1"].Off, s.Machines["cp-2"].Off = true, true
	s.in.Lost = []string{"cp-1", "cp-2"}
	s.recover(cluster.Snapshot{}).exits(0)
	s.in.Lost = nil
	s.Write("cp-3", " since")
}

func (s *site) powerOff(hosts ...string) {
	for _, name := range hosts {
		s.PowerOff(name)
	}
}

func (s *site) powerOn(hosts ...string) {
	for _, name := range hosts {
		s.PowerOn(name)
	}
}

func TestAdviceKeepsTheRecoveredSide(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.powerOn("cp-1", "cp-2")
		for _, seen := range []outcome{s.diagnose(), s.apply(), s.repair(), s.recover(cluster.Snapshot{})} {
			seen.exits(seen.code, "cp-1 and cp-2 were replaced on 2000-01-01", "anything written there since would be lost").lacks("majority")
			choices := seen.choices()
			equal(s, "the lost hosts of each choice", []string{"cp-1,cp-2", "cp-3"}, []string{choices[0][1], choices[1][1]})
		}
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.forbidLossOf("before")
		s.recover(cluster.Snapshot{}).exits(0)
		s.allHave(planes, "before since")
	})
}

func TestMemberThatReturnsAloneIsSavedAfterItsStop(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.powerOn("cp-1")
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.forbidLossOf("before")
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-1: node stop", "cp-1: etcd snapshot save", "cp-1: reset")
		s.allHave([]string{"cp-1", "cp-3"}, "before since")
		s.rollBack().exits(5, "recover --snapshot before-recovery-cp-1")
	})
}

func TestHostsThatJoinLaterKnowOfTheRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.apply().exits(1).ran("cp-4: join")
		s.in.Lost = nil
		s.Machines["cp-3"].Off = true
		s.powerOn("cp-1", "cp-2")
		s.diagnose().exits(1, "keep the data of the recovered cluster, cp-4, cp-5")
	})
}

func TestNeitherSideIsAdvised(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*site)
		says   string
	}{
		"DamagedRecord": {func(s *site) {
			s.recoverOnThird()
			s.Machines["cp-3"].Disk[history.HistoryFile] = `{"records": [{"clusterID`
		}, "the record of recoveries on cp-3 cannot be read"},
		"EarlierRelease": {func(s *site) {
			s.Forgetful = true
			s.recoverOnThird()
		}, "a recovery that left no record"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				c.before(s)
				s.powerOn("cp-1", "cp-2")
				choices := s.diagnose().exits(1, c.says, "so decide which").lacks("majority").choices()
				equal(s, "the choices", [][]string{{"to keep the data of cp-3", "cp-1,cp-2"}, {"to keep the data of cp-1, cp-2", "cp-3"}}, choices)
			})
		})
	}
}

func TestWorkersWordAboutARecoveryCountsForNothing(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Lie = func(f *nodeinfo.Facts) {
			f.Recovery = &history.Recovery{Kind: history.GoingBack, Began: time.Now(), Lead: "cp-1", Arguments: []string{"evil"}}
			f.Pending = []nodeinfo.Pending{{Operation: "cluster-recovery"}}
			f.Etcd.History = &history.History{Damaged: true}
		}
		s.diagnose().exits(0).lacks("recover")
		s.apply().exits(0, "Nothing to do")
	})
}

// The other side may have been in use since the recovery was interrupted.
func TestUnfinishedRecoveryGivesUpNoQuorumUnasked(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Off, s.Machines["cp-2"].Off = true, true
		s.Machines["cp-3"].Etcd.Recovering = true // by a node command
		s.powerOn("cp-1", "cp-2")
		s.recover(cluster.Snapshot{}).exits(5, "etcd has split").lacks("to finish a recovery").unchanged()
	})
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Off, s.Machines["cp-2"].Off = true, true
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.failOn("cp-3", "status", errors.New("it fails"))
		s.recover(cluster.Snapshot{}).exits(4)
		s.Before, s.in.Lost = nil, nil
		s.powerOn("cp-1", "cp-2")
		s.recover(cluster.Snapshot{}).exits(5, "to finish a recovery: hactl cluster recover --lost cp-1,cp-2\n", "--lost cp-3\n").unchanged()
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-1: etcd snapshot save", "worker-1: restart-system-pods")
	})
}

func TestRecoveryThatWasNotNeededResumesItsMembers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.failOn("cp-5", "recover --yes", errors.New("it fails"))
		s.recover(cluster.Snapshot{}).exits(1)
		s.Before, s.in.Lost = nil, nil
		s.powerOn("cp-1")
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-4: node resume")
		s.neverRan("hactl recover")
		equal(s, "members", "cp-1 cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

func TestHostThatMissedTheEndOfARecoveryReopensNone(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, _ := s.monday()
		s.in.AllowDataLoss = true
		s.Machines["cp-3"].Hinder = func(exchange string) error {
			if strings.HasPrefix(exchange, "rm -f "+history.RecoveryFile) {
				return errors.New("it fails")
			}
			return nil
		}
		s.recover(from).exits(1, "do not repeat the recovery")
		s.Machines["cp-3"].Hinder = nil
		s.diagnose().lacks(goingBackIsUnfinished)
		s.apply().exits(0).ran("cp-3: rm -f " + history.RecoveryFile)
	})
}

func TestResetEndsAnUnfinishedRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.failRestore()
		s.reset().exits(0)
		s.apply().exits(0)
	})
}
