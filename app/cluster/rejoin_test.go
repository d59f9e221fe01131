package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) createFivePlanes() {
	s.add("cp-4", "control-plane")
	s.add("cp-5", "control-plane")
	s.apply().exits(0)
}

// createFiveStrictPlanes chooses an etcd that admits a member only while all others are up.
func (s *site) createFiveStrictPlanes() {
	s.set("ClusterConfiguration", "etcd: {local: {imageTag: 3.6.8-0}}")
	s.createFivePlanes()
}

func TestRepairLetsAPlaneRejoinBesideADeadMemberThatEtcdCanDoWithout(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFivePlanes()
		s.powerOff("cp-3")
		s.wipe("cp-4")
		s.repair().exits(faults.CodeFailed, "fixed: cp-4").lacks("cannot join again")
		equal(s, "members that may fail", 1, s.MayFail())
	})
}

// A reset keeps the identity, and the file that a DaemonSet has written on this node alone.
func TestRepairLetsAResetPlaneRejoinWithItsOwnCNIFile(t *testing.T) {
	damageable(t, func(s *site) {
		s.wipe("cp-3")
		s.Machines["cp-3"].CNIFiles = []string{"00-multus.conf"}
		s.Machines["cp-3"].Disk[clustertest.IdentityKey] = "key"
		s.repair().exits(0, "Repaired.")
	})
}

// The worker answers at its SSH destination, but the new system lacks its address in the cluster's network.
func TestRepairLeavesAReinstalledWorkerWithoutItsAddressAlone(t *testing.T) {
	damageable(t, func(s *site) {
		s.damage("cp-2", lostFile("/var/lib/kubelet/config.yaml", nodeinfo.Write))
		s.wipe("worker-1")
		s.Machines["worker-1"].Lie = func(f *nodeinfo.Facts) { f.Addresses = []string{"192.168.1.5"} }
		s.repair().exits(faults.CodeFailed, "worker-1 is left alone", "it has no address 10.0.0.21", "fixed: cp-2")
	})
}

func TestAdviceForAReinstalledPlaneBesideALostOneLeadsOut(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFiveStrictPlanes()
		s.powerOff("cp-3")
		s.wipe("cp-4")
		s.repair().exits(faults.CodeFailed, "first see to cp-3", "apply --lost cp-3")
		s.markAbsent("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.apply().exits(faults.CodeUnsafe, "hactl cluster apply --lost cp-3,cp-4")
		s.in.Lost = []string{"cp-3", "cp-4"}
		s.apply().exits(0)
	})
}

func TestRepairBeginsAJoinOnlyOnceTheOtherMembersAreMended(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFiveStrictPlanes()
		s.spoilMember("cp-3")
		s.Machines["cp-3"].BeyondRepair = true
		s.wipe("cp-4")
		s.repair().exits(faults.CodeFailed, "cp-4 cannot join again", "first see to cp-3").neverRan("node remove cp-4")
		s.Machines["cp-3"].BeyondRepair = false
		s.repair().exits(0, "Repaired.").lacks("cannot join again")
	})
}

func TestAdviceForAReinstalledWorkerWithCgroupV1LeadsOut(t *testing.T) {
	damageable(t, func(s *site) {
		s.wipe("worker-1")
		s.Machines["worker-1"].Resources.CgroupV1 = true
		s.repair().exits(faults.CodeFailed, "failCgroupV1: false", "set absent: true", "apply --lost worker-1")
		s.file += "---\n{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, failCgroupV1: false}\n"
		withWorker := s.file
		s.markAbsent("worker-1")
		s.in.Lost = []string{"worker-1"}
		s.apply().exits(0)
		s.file, s.in.Lost = withWorker, nil
		s.apply().exits(0)
		if s.Nodes["worker-1"] == nil {
			s.Error("worker-1 has not joined")
		}
	})
}

// All three members work. The file only lists their successors already.
func TestRepairClaimsNoLostQuorumForThreeNewHosts(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		for _, name := range []string{"etcd-4", "etcd-5", "etcd-6"} {
			s.add(name, "etcd")
		}
		s.powerOff("cp-1", "cp-2", "cp-3")
		s.repair().exits(faults.CodeFailed, "etcd-4 is not in service").lacks("too few members of etcd are left")
	})
}

// A reset keeps the file, which a DaemonSet has written on the only worker.
func TestRepairLetsAResetWorkerRejoinWithItsOwnCNIFile(t *testing.T) {
	damageable(t, func(s *site) {
		s.Machines["worker-1"].CNIFiles = []string{"00-multus.conf"}
		s.repair().exits(0)
		s.wipe("worker-1")
		s.Machines["worker-1"].CNIFiles = []string{"00-multus.conf"}
		s.Machines["worker-1"].Disk["/etc/kubernetes/node/identity.key"] = "key"
		s.repair().exits(0, "Repaired.")
	})
}

func TestRepairLetsNoHostRejoinWithoutTheClustersConfiguration(t *testing.T) {
	damageable(t, func(s *site) {
		s.wipe("worker-1")
		s.Machines["worker-1"].Resources.CgroupV1 = true
		s.Before = func(_ *clustertest.Machine, command string) error {
			if strings.Contains(command, "config print cluster") {
				return errors.New("the request has timed out")
			}
			return nil
		}
		s.repair().exits(faults.CodeFailed, "worker-1").unchanged()
	})
}

// Another installer has named the members, so only its address shows that the dead one is the reinstalled host's own.
func TestRepairKnowsAReinstalledPlaneByItsMembersAddress(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.wipe("cp-3")
		s.Machines["cp-3"].MemberName = "etcd3"
		s.repair().lacks("first see to").ran("cp-3: join")
	})
}
