package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

func TestMigrationThatHasStoppedTheAPIContinues(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.file = withoutLine(s.file, "etcd:") + "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		s.apply().exits(0)
		s.edit("sqlite", "etcd")
		s.Machines["cp-1"].Disk[state.KineBeforeMigration], s.Machines["cp-1"].MemberDown = "kine", true
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl datastore migrate") {
				m.MemberDown = false
				delete(m.Disk, state.KineBeforeMigration)
			}
			return nil
		}
		s.in.AllowOutage = true
		s.apply().exits(0).ran("cp-1: datastore migrate --to etcd")
	})
}

func TestRunningClusterGetsNoSecondEtcd(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl etcd status") {
				return errors.New("no answer")
			}
			return nil
		}
		s.apply().exits(faults.CodeUnsafe, "do not report a working etcd", "etcd status").unchanged()
	})
}

func TestEtcdCannotGrowWithoutTheKeyOfItsCA(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		for _, name := range newEtcdHosts {
			delete(s.Machines[name].Disk, view.EtcdCAKey)
		}
		s.add("etcd-4", "etcd")
		s.apply().exits(faults.CodeUnsafe, view.EtcdCAKey, "copy it to one of them").unchanged()
	})
}

func TestFileWithoutEtcdHostsLeavesEtcdOnThem(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "role: etcd")
		s.apply().exits(0, "etcd stays external", "etcd: {local: {}}").unchanged()
	})
}

// The member has left, so its data must not be that of the new one.
func TestMoveThatTurnsBackPutsTheOldDataAside(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createStacked()
		s.apply().exits(0)
		s.Machines["cp-2"].Disk[state.MovedOutManifest] = "manifest"
		s.retireEtcdHosts()
		s.apply().exits(0).ran("cp-2: etcd move out", "cp-2: etcd move in")
		s.neverRan("cp-1: hactl etcd move out")
	})
}

func TestEtcdHostStaysForAControlPlaneOutsideTheFile(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: cp-3")
		s.markAbsent("etcd-3")
		s.apply().exits(faults.CodeFailed, "the removal of etcd-3 has to wait", "may still use it: cp-3")
		equal(s, "members", "etcd-1 etcd-2 etcd-3", keys(s.Members))

		s.Nodes["cp-3"].Outdated = false
		s.apply().exits(0)
		equal(s, "members after the refresh", "etcd-1 etcd-2", keys(s.Members))
	})
}

// A new cluster would have new keys, and the data of the old one.
func TestLostControlPlanesOfAnExternalEtcdAreNotCreatedAgain(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file = withoutLine(s.file, "name: worker-1")
		s.apply().exits(0)
		s.in.Lost = []string{"cp-1", "cp-2", "cp-3"}
		for _, name := range s.in.Lost {
			s.wipe(name)
		}
		s.apply().exits(faults.CodeUnsafe, "no control plane is left", "the old keys").unchanged()
	})
}

func TestContinuedMoveLeavesTheNewMembersAlone(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.retireEtcdHosts()
		s.failOn("cp-2", "etcd move in", errors.New("power cut"))
		s.apply().exits(faults.CodeFailed, "power cut").ran("cp-1: etcd move in")
		s.Before = nil
		s.apply().exits(0).neverRan("cp-1: hactl etcd move in")
		s.hasEtcd("cp-1 cp-2 cp-3")
	})
}

// stopBeforeMembersLeave leaves a move to etcd hosts with members on all six machines.
func (s *site) stopBeforeMembersLeave() {
	s.createStacked()
	s.failOn("cp-1", "etcd move out", errors.New("power cut"))
	s.apply().exits(faults.CodeFailed, "power cut")
	s.Before = nil
}

func TestOldMembersStayWhileAnEtcdHostIsSilent(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.stopBeforeMembersLeave()
		s.powerOff("etcd-3")
		s.apply().exits(faults.CodeFailed, "the move of etcd has to wait", "etcd-3").unchanged()
	})
}

func TestMoveEndsIfNoHostHasTheKeyOfEtcdAnyMore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.stopBeforeMembersLeave()
		for _, m := range s.Machines {
			delete(m.Disk, view.EtcdCAKey)
		}
		s.apply().exits(0)
		s.hasEtcd("etcd-1 etcd-2 etcd-3")
	})
}
