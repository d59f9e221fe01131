package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

func TestLastControlPlaneStaysUntilItsSuccessorIsUp(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("ClusterConfiguration", "controlPlaneEndpoint: 10.0.0.100:6443")
		s.apply().exits(0)
		s.add("cp-2", "control-plane")
		s.markAbsent("cp-1")
		s.plan().exits(0)
		s.powerOff("cp-2")
		s.plan().exits(faults.CodeUnsafe, "cp-1", "no other control plane can take over")
	})
}

func TestRemovalNamesTheKeysThatKubesprayHasLeft(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-3"].Disk[plan.RetiredService] = "unit"
		s.markAbsent("cp-3")
		s.apply().exits(0, "cp-3 keeps the keys", "/etc/ssl/etcd")
	})
}

func TestLostEtcdHostThatStillRunsIsRemovedWithAWarning(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["etcd-3"].MemberName = "etcd3"
		s.markAbsent("etcd-3")
		s.in.Lost = []string{"etcd-3"}
		s.apply().exits(0, "etcd-3 may still run", "certificates stay valid")
		equal(s, "members", "etcd-1 etcd-2", keys(s.Members))
	})
}

func TestLostControlPlaneLosesItsVote(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3")
		s.markAbsent("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.plan().exits(0).lacks("keeps its vote")
		s.apply().exits(0)
		equal(s, "members", "cp-1 cp-2", keys(s.Members))
	})
}

func TestControlPlaneKeepsCredentialsOnlyForAnEtcdOutsideTheFile(t *testing.T) {
	const key = "/etc/kubernetes/pki/" + spec.EtcdClientKey
	for _, isListed := range []bool{true, false} {
		simulate(t, "external-etcd", func(s *site) {
			s.apply().exits(0)
			s.Machines["cp-3"].Disk[key] = "key"
			if !isListed {
				s.file = withoutLine(s.file, "role: etcd")
			}
			s.markAbsent("cp-3")
			s.apply().exits(0)
			equal(s, "the key is gone", isListed, s.Machines["cp-3"].Disk[key] == "")
		})
	}
}

func TestResetRemovesWhatARecoveryHasLeftOnAnEtcdHost(t *testing.T) {
	const data = "/var/lib/etcd/recovery/member/snap/db"
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		m := s.Machines["etcd-3"]
		m.Etcd.Recovering, m.Disk[state.UnitBeforeRecovery] = true, m.Disk[plan.EtcdUnit]
		delete(m.Disk, plan.EtcdUnit)
		m.Disk[data] = "data"
		s.powerOff("etcd-1", "etcd-2")
		s.reset().exits(faults.CodeFailed, "etcd-1 does not answer")
		equal(s, "what is left", "", m.Disk[state.UnitBeforeRecovery]+m.Disk[data])
	})
}
