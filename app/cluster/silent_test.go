package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/etcd/history"
)

// asksFor reports whether an output wants a host back.
func (o outcome) asksFor(host string) bool {
	for line := range strings.Lines(o.text) {
		_, wanted, _ := strings.Cut(line, "bring ")
		wanted, _, _ = strings.Cut(strings.TrimPrefix(wanted, "back "), " back")
		if strings.Contains(wanted, host) || wanted == "them" {
			return true
		}
	}
	return false
}

// Two replaced members that return have a quorum with the old data, and serve the endpoint.
func TestReplacedHostsAreToStayOff(t *testing.T) {
	commands := map[string]func(*site) outcome{
		"status": (*site).diagnose, "apply": (*site).apply, "repair": (*site).repair, "reset": (*site).reset,
		"recover": func(s *site) outcome { return s.recover(cluster.Snapshot{}) },
		"renew":   func(s *site) outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "all")) },
		"reboot":  func(s *site) outcome { return s.reboot(cluster.RebootOptions{IfNeeded: true}) },
	}
	for example, prefix := range memberPrefixes {
		for name, run := range commands {
			t.Run(example+"/"+name, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					s.apply().exits(0)
					s.powerOff(prefix+"1", prefix+"2")
					s.recoverWithout(prefix+"1", prefix+"2").exits(0)
					seen := run(s)
					seen.exits(seen.code, prefix+"1 was replaced on 2000-01-01", "keep it off")
					equal(s, "it asks for a replaced host in\n"+seen.text, false, seen.asksFor(prefix+"1") || seen.asksFor(prefix+"2"))
				})
			})
		}
	}
}

func TestAdviceForReplacedHostsLeadsOn(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.apply().exits(5, "set absent: true for cp-1,cp-2 and run: hactl cluster apply --lost cp-1,cp-2\n").lacks("cluster recover")
		s.markAbsent("cp-1")
		s.markAbsent("cp-2")
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.apply().exits(0)
		s.apply().exits(0, "Nothing to do")
	})
}

func TestOnlyAReplacedHostIsToStayOff(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.wipe("cp-1")
		s.add("cp-4", "control-plane")
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.apply().ran("cp-1: join")
		s.in.Lost = nil
		s.add("cp-5", "control-plane")
		s.input()
		s.powerOff("cp-1", "cp-5", "worker-1")
		s.diagnose().exits(1, "cp-2 was given up on").lacks("cp-1 was", "cp-5 was", "worker-1 was")
	})
}

func TestRecordThatNamesNoHostsKeepsThemOffToo(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		disk := s.Machines["cp-3"].Disk
		disk[history.HistoryFile] = strings.ReplaceAll(disk[history.HistoryFile], `"listed"`, `"unknown"`)
		s.diagnose().exits(1, "cp-1 is no member; unless it is a new host, keep it off").lacks("bring")
	})
}

func TestStatusWithoutTheAPICallsNoReplacedHostBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.Machines["cp-3"].MemberDown = true
		s.Drops = true
		seen := s.diagnose().exits(1, "keep it off")
		equal(s, "it asks for cp-1 in\n"+seen.text, false, seen.asksFor("cp-1"))
	})
}

// The recovered host fails, the old ones return, and the operator goes on with those.
func TestAdviceFollowsTheLastHostThatWasGivenUp(t *testing.T) {
	for name, isAbsent := range map[string]bool{"Absent": true, "StillListed": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.recoverOnThird()
				s.powerOff("cp-3")
				s.powerOn("cp-1", "cp-2")
				s.recoverWithout("cp-3").exits(5, "hactl cluster apply --lost cp-3")
				if isAbsent {
					s.markAbsent("cp-3")
				}
				s.in.Lost = []string{"cp-3"}
				s.apply().lacks("bring cp-3").ran("cp-1: node remove cp-3")
				s.in.Lost = nil
				s.powerOn("cp-3")
				s.diagnose().exits(1, "cp-3 was given up on", "keep the data of the cluster that has gone on, cp-1, cp-2")
			})
		})
	}
}

func TestRecoveryOnAHostThatWasGivenUpIsTheLaterChoice(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.apply().ran("cp-1: node remove cp-3")
		s.powerOff("cp-1", "cp-2")
		s.powerOn("cp-3")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		s.powerOn("cp-1", "cp-2")
		s.diagnose().exits(1, "keep the data of the recovered cluster, cp-3")
	})
}

func TestAbsentHostIsNeverAdvised(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.markAbsent("cp-3")
		s.powerOn("cp-1", "cp-2")
		seen := s.diagnose().exits(1, "so decide which").lacks("keep the data of the recovered cluster")
		equal(s, "the first choice", "recover --lost cp-3", seen.commands()[0])
	})
}

func TestResetAdvisesNoApply(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3", "worker-1")
		s.reset().exits(1, "bring cp-3 back", "remove cp-3 from the file").lacks("cluster apply")
	})
}
