package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestPlanOfARecoverySaysWhatIsLost(t *testing.T) {
	const givenUp = "the data of cp-1 is given up, with all writes that cp-2, cp-3 did not get"
	simulate(t, "stacked", func(s *site) {
		s.giveUpFirst()
		s.recoverPlan(cluster.Snapshot{}).exits(0, givenUp)
	})
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot() // it does not tell its age
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(0, "everything that was written after the snapshot is lost")
	})
	simulate(t, "external-etcd", func(s *site) {
		for _, name := range []string{"cp-2", "cp-3"} {
			s.file = withoutLine(s.file, "name: "+name+",")
		}
		s.choose(s.split("etcd-", splitCases["FirstOfThree"]), "etcd-1")
		s.recoverPlan(cluster.Snapshot{}).exits(0, "the API is down while cp-1 restarts")
	})
}

func withoutLine(text, part string) (rest string) {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, part) {
			rest += line
		}
	}
	return rest
}

func TestRecoveryRefusesBeforeItChangesAnything(t *testing.T) {
	for name, c := range map[string]struct {
		example string
		happens func(*site)
		want    string
	}{
		"FullDisk": {"stacked", func(s *site) {
			s.damage("cp-3", nodeinfo.Damage{Kind: nodeinfo.KindDisk, Thing: "the disk under /var/lib/etcd", Evidence: []string{"0 MB are free"}})
		}, "the disk under /var/lib/etcd is full"},
		"DamagedSurvivor": {"stacked", func(s *site) { s.spoilMember("cp-3") }, "cp-3: db has no valid header"},
		"NoKeyOfTheCA":    {"external-etcd", func(s *site) { delete(s.Machines["etcd-3"].Disk, view.EtcdCAKey) }, "no other host could join it"},
		"NoControlPlane":  {"external-etcd", func(s *site) { s.powerOff(planes...) }, "no control plane of the file answers"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				s.apply().exits(0)
				lost := []string{memberPrefixes[c.example] + "1", memberPrefixes[c.example] + "2"}
				s.powerOff(lost...)
				c.happens(s)
				s.recoverWithout(lost...).exits(5, c.want).unchanged()
			})
		})
	}
}

func TestReleasedGoingBackWithoutACheckIsFinished(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.in.SkipCheck = true
		s.failOn("cp-1", "recover --yes", errInjected)
		s.goBackTo(from).exits(1)
		s.Before = nil
		s.leaveAsReleased(from, "cp-1")
		s.diagnose().exits(1, goingBackIsUnfinished, "an earlier hactl has begun it", "--rollback")
		s.goBackTo(from).exits(0)
		s.allHave(planes, "old")
	})
}

func TestHostsThatReturnBeforeARestoreKeepTheirData(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.wipe("cp-1")
		s.powerOff("cp-2", "cp-3")
		s.in.Lost = []string{"cp-2", "cp-3"}
		s.failOn("cp-1", "recover --yes", errInjected)
		s.recover(from).exits(1)
		s.Before, s.in.Lost = nil, nil
		s.powerOn("cp-2", "cp-3")
		s.diagnose().exits(1, "--allow-data-loss", "to keep the data of cp-2, cp-3, which may be newer: hactl cluster recover\n")
		s.recover(cluster.Snapshot{}).exits(0)
		s.allHave(planes, "new")
	})
}

func TestStatusNamesTheStepOfARecoveryThatStillRuns(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.failRestore()
		s.Machines["cp-1"].Busy = "hactl recover"
		s.diagnose().exits(1, "a command is still running on cp-1")
	})
}

func TestRollbackIsTheLaterChoiceIfAClockWasAhead(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.failRestore()
		for _, name := range planes {
			disk := s.Machines[name].Disk
			disk[history.RecoveryFile] = began.ReplaceAllString(disk[history.RecoveryFile], `"began":"2000-01-02T00:00:00Z"`)
		}
		s.Machines["cp-3"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, history.RecoveryFile) {
				return errors.New("it fails")
			}
			return nil
		}
		s.rollBack().exits(1)
		s.diagnose().exits(1, "the rollback of a recovery is not finished")
	})
}

func TestSplitNamesARecoveryThatANodeCommandHasBegun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-1")
		s.Machines["cp-3"].Etcd.Recovering = true
		s.diagnose().exits(1, "to finish a recovery", "hactl cluster recover --lost cp-1")
	})
}

func TestStatusOfAnUnfinishedRecoveryAdvisesNothingElse(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		from.OtherCluster = true
		s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
		r, err := cluster.Status(s.Context(), s.input())
		s.saw(r, err).exits(1, "stopped by the recovery", "--allow-other-cluster --allow-data-loss")
		equal(s, "the fixes of the split", r.Recovery.Fix.Texts(), r.SplitFix)
		equal(s, "the findings", []faults.Finding{*r.Recovery}, r.Cluster.Findings)
	})
}

func TestRecoveryRemembersItsSnapshotWhenItIsContinuedWithout(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
		s.Write("cp-1", " and more")
		s.killedBefore("renumber-pods", func() outcome { return s.recover(cluster.Snapshot{}) })
		s.goBackTo(from).exits(0)
		s.allHave(planes, "old and more")
	})
}

func TestRecoveryNamesTheHostsThatItLeavesOut(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.add("worker-2", "worker")
		s.apply().exits(0)
		s.powerOff("cp-1", "cp-2", "worker-1")
		s.Machines["worker-2"].Hinder = func(string) error { return errInjected }
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.recoverPlan(cluster.Snapshot{}).exits(0, "worker-1 does not answer; when it is back", "worker-2 cannot be used; when that is mended")
	})
}

func TestNeedlessRecoveryNamesTheRightCommand(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3")
		s.recoverWithout("cp-3").exits(5, "hactl cluster apply --lost cp-3").unchanged()
	})
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.in.Lost = []string{"etcd-1", "etcd-2"}
		s.powerOff(s.in.Lost...)
		s.recover(from).exits(2, "leave out --snapshot").unchanged()
	})
}

func TestRepeatedRecoveryOnlyChecks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		for _, name := range planes {
			s.wipe(name)
		}
		s.failOn("cp-1", "check", errInjected)
		s.recover(from).exits(1)
		s.Before = nil
		s.Write("cp-1", " and more")
		s.recover(from).exits(0, "only does the rest").ran("worker-1: systemctl restart kubelet")
		s.allHave(planes, "old and more")
	})
}

func TestSideWithoutAQuorumIsRebuiltOnlyFromKnownLogs(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.split("cp-", splitCases["TwoLeftOfFive"])
		s.Machines["cp-2"].Etcd.Index = 0
		s.recoverWithout("cp-1", "cp-4", "cp-5").exits(5, "the end of its etcd log cannot be read").unchanged()
	})
}

func TestEtcdHostsGoBackOnlyWithWhatTheRestoreNeeds(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		delete(s.Machines["etcd-1"].Disk, view.EtcdCAKey)
		s.goBackTo(from).exits(0).ran("etcd-2: recover --yes")
	})
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		for _, name := range planes {
			s.wipe(name)
		}
		s.goBackTo(from).exits(5, "no control plane could use the restored etcd").unchanged()
	})
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.in.Lost = []string{"etcd-1", "etcd-2", "etcd-3"}
		s.powerOff(s.in.Lost...)
		s.goBackTo(from).exits(2).unchanged()
	})
}

func TestRecoveredControlPlanesThatRunPodsServeLoadBalancers(t *testing.T) {
	const exclusion = "exclude-from-external-load-balancers-"
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "runPodsOnControlPlanes: true")
		from := s.withOldSnapshot()
		s.in.AllowDataLoss = true
		s.recoverPlan(from).exits(0, exclusion)
	})
}

func TestRestoreNamesTheDatastoreOfTheFile(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		from := s.withOldSnapshot()
		s.wipe("cp-1")
		s.recoverPlan(from).exits(0, "--datastore sqlite")
	})
}

func TestRecoveryThatANodeCommandHasBegunIsFinished(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withOldSnapshot()
		s.powerOff("cp-1")
		s.Machines["cp-3"].Etcd.Recovering = true
		s.recoverWithout("cp-1").exits(0).ran("cp-3: recover --yes", "cp-2: join")
		s.allHave([]string{"cp-2", "cp-3"}, "new")
	})
}
