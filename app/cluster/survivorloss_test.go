package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

// Whoever finishes a recovery may not have seen its first plan.
func TestContinuedRecoverySaysThatWritesAreLost(t *testing.T) {
	for name, interrupt := range map[string]func(*lagging){
		"InTheRebuild": func(l *lagging) {
			l.Halfway = func(*clustertest.Machine, string) error { return errInjected }
			l.recover(cluster.Snapshot{}).exits(1)
			l.Halfway = nil
		},
		"AfterIt": func(l *lagging) {
			l.wipe(l.members[0])
			l.Before = func(m *clustertest.Machine, _ string) error {
				if m.Hostname == l.members[0] && l.Data == "early" {
					return errInjected
				}
				return nil
			}
			l.recover(cluster.Snapshot{}).exits(1)
			l.Before = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLaggingMember(t, func(l *lagging) {
				l.loseTheOthers()
				interrupt(l)
				l.recover(cluster.Snapshot{}).exits(0, "writes that it has missed are lost")
			})
		})
	}
}

// A host may return between the advice and the command.
func TestRecoveryNamesALostHostThatHasLaterWrites(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFivePlanes()
		s.powerOff("cp-5")
		s.Write("cp-1", "late")
		s.powerOff("cp-1", "cp-2", "cp-3")
		s.powerOn("cp-5")
		s.recoverWithout("cp-1", "cp-2", "cp-3", "cp-4").exits(0, "cp-4 has a longer log than cp-5")
	})
}

func TestRenewalWithoutAQuorumLeadsBackToTheRecovery(t *testing.T) {
	withLaggingMember(t, func(l *lagging) {
		l.loseTheOthers()
		l.Machines[l.members[2]].Expired = true
		l.recover(cluster.Snapshot{}).exits(5, "hactl cluster renew all")
		l.in.Lost = nil
		renewal := l.saw(cluster.Renew(l.Context(), l.input(), "all")).exits(1, "hactl cluster recover --lost")
		l.paste(renewal.commands()[0]).exits(0)
	})
}
