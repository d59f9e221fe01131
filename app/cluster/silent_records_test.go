package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/etcd/history"
)

// asksForNone checks the commands that an operator tries first.
func (s *site) asksForNone(hosts ...string) {
	s.Helper()
	for _, seen := range []outcome{s.diagnose(), s.repair(), s.recover(cluster.Snapshot{}), s.apply()} {
		for _, host := range hosts {
			equal(s, "it asks for "+host+" in\n"+seen.text, false, seen.asksFor(host))
		}
	}
}

func TestReplacedHostsStayOffWhateverHappensToTheSurvivor(t *testing.T) {
	for name, happen := range map[string]func(*site){
		"DamagedData":   func(s *site) { s.spoilMember("cp-3") },
		"DamagedRecord": func(s *site) { s.Machines["cp-3"].Disk[history.HistoryFile] = "{" },
		"SplitWithoutAdvice": func(s *site) {
			s.Machines["cp-1"].Disk[history.HistoryFile] = "{"
			s.powerOn("cp-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.recoverOnThird()
				happen(s)
				s.asksForNone("cp-2")
			})
		})
	}
}

func TestHostsThatARestoreIntoADatabaseHasReplacedStayOff(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability",
			"datastore: {type: postgres, endpoint: 'db.example.com:5432/kubernetes', user: hactl, passwordFile: /etc/password}")
		from := s.withOldSnapshot()
		s.powerOff(planes...)
		s.wipe("cp-3")
		s.in.Lost = planes[:2]
		s.recover(from).exits(0)
		s.in.Lost = nil
		s.asksForNone("cp-1", "cp-2")

		s.wipe("cp-1")
		s.wipe("cp-2")
		s.in.Lost = planes[:2]
		s.apply().exits(0)
		s.in.Lost = nil
		s.powerOff("cp-1")
		s.diagnose().exits(1, "bring cp-1 back")
	})
}

func TestLaterMembersKnowWhichHostWasGivenUp(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.powerOff("cp-3")
		s.powerOn("cp-1", "cp-2")
		s.in.Lost = []string{"cp-3"}
		s.apply().ran("cp-1: node remove cp-3")
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.apply().ran("cp-4: join")
		s.in.Lost = nil
		s.powerOff("cp-1", "cp-2")
		s.powerOn("cp-3")
		s.diagnose().exits(1, "cp-3 was given up on").lacks("keep the data of the recovered cluster, cp-3")
	})
}

func TestReplacedEtcdHostsStayOffWhileTheSurvivorIsSilent(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.powerOff("etcd-1", "etcd-2")
		s.recoverWithout("etcd-1", "etcd-2").exits(0)
		s.powerOff("etcd-3")
		s.diagnose().exits(1, "bring etcd-3 back", "etcd-1 was replaced").lacks("bring etcd-1", "bring etcd-2")
		s.repair().lacks("bring etcd-1", "bring etcd-2")
		s.recoverWithout().lacks("bring etcd-1", "bring etcd-2")
	})
}
