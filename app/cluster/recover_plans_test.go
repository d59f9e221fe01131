package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
)

// snapshotOfVersion returns a file that has only the first line of a snapshot, which is enough for a plan.
func (s *site) snapshotOfVersion(version string) cluster.Snapshot {
	head := `{"format":1,"time":"2000-01-01T00:00:00Z","kubernetesVersion":"` + version + `"}` + "\n"
	return withPassphrase(s.writeLocal("saved", head), passphrase)
}

func TestRecoveryLeavesAnEtcdOutsideTheFileToItsHosts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", "etcd: {external: {endpoints: [https://10.0.0.31:2379]}}")
		s.recover(cluster.Snapshot{File: s.writeLocal("saved", "")}).exits(faults.CodeUsage, "only an etcd whose hosts are in the file").unchanged()
	})
}

func TestGoingBackNeedsAHostOfEtcdThatStays(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("recover --yes", func() outcome { return s.goBackTo(from) })
		s.in.Lost = []string{"etcd-1", "etcd-2", "etcd-3"}
		s.powerOff(s.in.Lost...)
		s.goBackTo(from).exits(faults.CodeUnsafe, "no host of etcd that stays answers", "bring one back").unchanged()
	})
}

func TestRestoreTakesTheVirtualAddressOfTheFile(t *testing.T) {
	for _, address := range []string{"10.0.0.100/24", "10.0.0.100"} {
		simulate(t, "stacked", func(s *site) {
			s.edit("10.0.0.100/24", address)
			from := s.withOldSnapshot()
			s.in.AllowDataLoss = true
			s.recoverPlan(from).exits(0, "--control-plane-endpoint 10.0.0.100:16443 --virtual-ip "+address+" ")
		})
	}
}

func TestPlanSaysThatAnEtcdHostGetsTheKeysOfAControlPlane(t *testing.T) {
	const warning = "etcd-1 gets the snapshot until it is restored, and with it the keys of a control plane"
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.in.AllowDataLoss = true
		s.recoverPlan(s.snapshotOfVersion("v1.37.1")).exits(0, warning)
		s.recoverPlan(s.snapshotOfVersion("")).exits(0).lacks(warning) // that of an etcd host has none
	})
}

func TestPlanOfGoingBackShowsWhatItReplaces(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(0, "Nodes     4: cp-1, cp-2, cp-3, worker-1", "replace all data by the snapshot",
			"everything that was written after the snapshot is lost")
		s.recoverPlan(s.snapshotOfVersion("v1.37.1")).exits(0, "everything that was written after 2000-01-01T00:00:00Z is lost")
	})
}

func TestRecoveryOfTheQuorumLeavesWorkersAloneEvenIfItIsContinued(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "roles: {worker: {labels: {tier: gold}}}")
		s.loseThreeOfFive()
		s.failOn("cp-4", "reset", errInjected)
		s.recover(cluster.Snapshot{}).exits(faults.CodeFailed).neverRan("worker-1")
		s.Before = nil
		s.recoverPlan(cluster.Snapshot{}).exits(0).lacks("is given up")
		s.recover(cluster.Snapshot{}).exits(0).neverRan("worker-1")
	})
}

func TestHostThatARecoveryHasRemovedJoinsAgainWhenItReturns(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.split("cp-", splitCases["FiveWithOneDead"])
		s.in.Lost = []string{"cp-2", "cp-5"}
		s.recoverPlan(cluster.Snapshot{}).exits(0, "the data of cp-2 is given up, with all writes that cp-1, cp-3, cp-4 did not get")
		s.failOn("cp-2", "join", errInjected)
		s.recover(cluster.Snapshot{}).exits(faults.CodeFailed).ran("cp-1: node remove cp-5")
		s.Before, s.in.Lost = nil, nil
		s.powerOn("cp-5")
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-5: reset", "cp-5: join")
		equal(s, "members", "cp-1 cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

func TestStopAfterAnUncheckedRecoveryDoesNotReopenIt(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.failOn("cp-5", "check", errInjected)
		s.recover(cluster.Snapshot{}).exits(faults.CodeFailed)
		s.Before = nil
		s.onHost("cp-4", "node stop --yes")
		s.diagnose().exits(faults.CodeFailed).lacks("to finish a recovery")
	})
}

func TestRestoreThatHasNotEndedOnAnEtcdHostCanBeRolledBack(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("node resume", func() outcome { return s.goBackTo(from) })
		s.Machines["etcd-1"].Etcd.Recovering = true // it has the new data, and still its mark
		s.diagnose().exits(faults.CodeFailed, "hactl cluster recover --rollback")
		s.rollBack().exits(0)
		s.allHave([]string{"etcd-1", "etcd-2", "etcd-3"}, "new")
	})
}

func TestStatusNamesOldMembersThatWorkAgainAfterARestore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
		s.powerOn("cp-2", "cp-3") // a boot ends their stop
		s.diagnose().exits(faults.CodeFailed, "--allow-data-loss --lost cp-2,cp-3", "hactl cluster recover --lost cp-1")
	})
}

func TestRestoredDatabaseIsKeptWhileItsAPIIsStillDown(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		from := s.withOldSnapshot()
		s.wipe("cp-1")
		s.killedBefore("rm -f "+history.RecoveryFile, func() outcome { return s.recover(from) })
		s.Machines["cp-1"].MemberDown = true
		s.recoverPlan(from).exits(0, "only does the rest", "cp-1: components have restarted").lacks("hactl recover")
	})
}

func TestRecoveryGoesOnBesideTheLoadBalancerOfAnotherCluster(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		for _, name := range newEtcdHosts {
			s.file = withoutLine(s.file, "name: "+name+",")
		}
		s.apply().exits(0)
		other := s.Machines["lb-2"]
		other.LoadBalancer.VirtualIP, other.LoadBalancer.Servers = "10.0.7.100", []string{"theirs=10.0.7.11:6443"}
		other.Disk["haproxy"] = "of the other cluster"
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(faults.CodeFailed, "lb-2 is left alone", "load balancer of another cluster").ran("cp-3: recover --yes")
		s.neverRan("lb-2")
	})
}

func TestRecoveryTakesNoDamagedMemberForAnotherCluster(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withOldSnapshot()
		s.powerOff("cp-1")
		s.spoilMember("cp-2")
		s.Machines["cp-2"].Etcd.ClusterID = "ffffff"
		s.recoverWithout("cp-1").exits(0).ran("cp-3: recover --yes", "cp-2: join")
		s.allHave([]string{"cp-2", "cp-3"}, "new")
	})
}

func TestPlanOfARecoverySaysHowLostHostsComeBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.powerOff(s.in.Lost...)
		s.markAbsent("cp-2")
		s.recoverPlan(cluster.Snapshot{}).exits(0, "once cp-1 is reinstalled: hactl cluster apply --lost cp-1").lacks("once cp-2")
	})
}

func TestRecoveryBeforeAnUpgradeInstallsTheVersionThatRuns(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createAt("v1.36.5")
		s.wipe("cp-1")
		s.wipe("cp-2")
		s.recover(cluster.Snapshot{}).exits(0)
		s.allRun("v1.36.5")
	})
}

func TestRecoveredEtcdHostsSaveSnapshotsAgain(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.set("Hosts", "snapshots: {recipients: ["+recipient+"]}")
		s.apply().exits(0)
		s.wipe("etcd-2")
		s.wipe("etcd-3")
		s.recover(cluster.Snapshot{}).exits(0).ran("etcd-3: etcd join", "etcd-2: etcd snapshot schedule enable", "etcd-3: etcd snapshot schedule enable")
	})
}

func TestRecoveryOfEtcdHostsLeavesANewControlPlaneToApply(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.wipe("etcd-2")
		s.wipe("etcd-3")
		s.add("cp-4", "control-plane")
		s.recover(cluster.Snapshot{}).exits(0).neverRan("cp-4: hactl")
		s.apply().exits(0).ran("cp-4: join")
	})
}
