package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/app/cluster"
	"github.com/hactl/hactl/internal/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) reboot(o cluster.RebootOptions) outcome {
	return s.saw(cluster.Reboot(s.Context(), s.input(), o))
}

func (s *site) recover(from cluster.Snapshot) outcome {
	return s.saw(cluster.Recover(s.Context(), s.input(), from))
}

func TestInterruptedRebootBootsEachHostOnce(t *testing.T) {
	for point := 1; point <= 18; point += 3 {
		simulate(t, "external-etcd", func(s *site) {
			s.apply().exits(0)
			o := cluster.RebootOptions{BootedBefore: time.Now(), Run: "apt-get -y upgrade"}
			s.interruptAt(point, s.powerOffOperator)
			s.reboot(o).exits(1, "--booted-before "+o.BootedBefore.UTC().Format(time.RFC3339))
			s.reboot(o).exits(0).allRun("v1.37.1")
			for name, m := range s.Machines {
				equal(s, "boots of "+name, 1, m.Boots)
				equal(s, "down at once", 1, s.MostDown[m.Role])
			}
		})
	}
}

func TestHostThatStaysOffEndsTheReboot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].RebootRequired, s.Machines["cp-3"].RebootRequired = true, true
		s.Machines["cp-2"].StaysOff = true
		o := cluster.RebootOptions{BootedBefore: time.Now(), IfNeeded: true}
		s.reboot(o).exits(4, "cp-2: node reboot: it has not come back")
		equal(s, "commands", 1, len(s.Changes))
		s.reboot(o).exits(1, "the reboot has to wait").unchanged()
	})
}

// loseThreeOfFive leaves cp-4, and cp-5 with a shorter log of a later term.
func (s *site) loseThreeOfFive() {
	s.add("cp-4", "control-plane")
	s.add("cp-5", "control-plane")
	s.apply().exits(0)
	s.recover(cluster.Snapshot{}).exits(5, "nothing to recover").unchanged()
	s.Machines["cp-1"].Off = true
	s.wipe("cp-2")
	s.wipe("cp-3")
	s.Machines["cp-5"].Etcd.Term, s.Machines["cp-5"].Etcd.Index = 3, 90
	s.recover(cluster.Snapshot{}).exits(5, "--lost cp-1").unchanged()
	s.in.Lost = []string{"cp-1"}
}

func TestRecoverKeepsTheLatestLog(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-4: node stop", "cp-5: recover --yes", "cp-4: reset", "cp-4: join")
		equal(s, "members", "cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

func TestInterruptedRecoveryContinues(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.Before = func(_ *clustertest.Machine, line string) error {
			if line == "hactl recover --yes" {
				s.powerOffOperator()
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(1)
		s.apply().exits(5, "to finish a recovery").unchanged()
		s.recover(cluster.Snapshot{}).exits(0).neverRan("hactl recover")
		equal(s, "members", "cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

func TestRecoverFromASnapshot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		from := cluster.Snapshot{File: s.writeLocal("saved", "sealed with key"), KeyFlag: "--identity", Key: []byte("key")}
		s.wipe("cp-1")
		s.wipe("cp-2")
		s.recover(from).exits(5, "cp-3: it has data").unchanged()
		s.wipe("cp-3")
		s.recover(from).exits(0)
		equal(s, "files", "/usr/local/bin/hactl", keys(s.Machines["cp-1"].Disk))
		s.apply().exits(0, "Nothing to do")
	})
}

func TestRenewAfterExpiry(t *testing.T) {
	for example, refusal := range map[string]string{"stacked": "can regain its quorum", "external-etcd": "only a stacked etcd"} {
		simulate(t, example, func(s *site) {
			s.apply().exits(0)
			for _, m := range s.Machines {
				m.Expired = m.Role != nodeinfo.Worker
			}
			s.apply().exits(5, "hactl cluster renew").unchanged()
			equal(s, "recover refuses", true, strings.Contains(s.recover(cluster.Snapshot{}).text, refusal))
			s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0)
			s.saw(cluster.Renew(s.Context(), s.input(), "ca")).exits(0).ran("cp-3: certs renew ca", "worker-1: certs renew ca")
		})
	}
}
