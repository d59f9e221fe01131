package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/etcd/history"
)

// withOldSnapshot creates the cluster with the data "new", and returns a snapshot with "old".
func (s *site) withOldSnapshot() cluster.Snapshot {
	s.apply().exits(0)
	s.Data = "old"
	from := withPassphrase(s.writeLocal("old.snapshot", s.Snapshot(passphrase+"\n")), passphrase)
	s.Data = "new"
	return from
}

func (s *site) goBackTo(from cluster.Snapshot) outcome {
	s.in.AllowDataLoss = true
	defer func() { s.in.AllowDataLoss = false }()
	return s.recover(from)
}

func (s *site) recoverWithout(lost ...string) outcome {
	s.in.Lost = lost
	defer func() { s.in.Lost = nil }()
	return s.recover(cluster.Snapshot{})
}

// killedBefore loses the operator's machine just before the first exchange that has a text.
func (s *site) killedBefore(text string, run func() outcome) {
	s.Helper()
	for _, m := range s.Machines {
		m.Hinder = func(exchange string) error {
			if !strings.Contains(exchange, text) {
				return nil
			}
			s.powerOffOperator()
			return errInjected
		}
	}
	if seen := run(); seen.code == 0 {
		s.Fatalf("no exchange had %q:\n%s", text, strings.Join(s.Changes, "\n"))
	}
	time.Sleep(10 * time.Minute)
	for _, m := range s.Machines {
		m.Hinder = nil
	}
}

func TestGoingBackThatStoppedNothingDoesNotBlockALaterQuorumRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("node stop", func() outcome { return s.goBackTo(from) })
		s.diagnose().exits(0)
		time.Sleep(30 * 24 * time.Hour)
		s.Write("cp-3", " and a month of work")
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		equal(s, "data", "new and a month of work", s.Data)
	})
}

func TestHostStoppedByHandIsNotTakenForGoingBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("snapshot save", func() outcome { return s.goBackTo(from) })
		s.diagnose().exits(0)
		s.Machines["cp-2"].ResumePending = true // as after hactl node reboot there
		s.diagnose().lacks("--allow-data-loss")
	})
}

func TestRollbackDoesNotKeepAReplacedSide(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		s.Write("cp-3", " and work since the recovery")
		s.powerOn("cp-1", "cp-2")
		s.killedBefore("stop-pods", func() outcome { return s.goBackTo(from) })
		s.rollBack().exits(0)
		equal(s, "the data of cp-3", "new and work since the recovery", s.DataOf("cp-3"))
	})
}

func TestReplacedSideIsNotFavoredWhenTheRecoveredMemberIsDamaged(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withOldSnapshot()
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		s.Write("cp-3", " and work since the recovery")
		s.powerOn("cp-1", "cp-2")
		s.spoilMember("cp-3")
		s.diagnose().exits(1, "were replaced on", "hactl cluster recover --lost cp-3")
		s.repair().exits(5, "were replaced on").unchanged()
		s.recoverWithout("cp-3").exits(0, "cp-3 is damaged, so it is not saved")
		s.allHave(planes, "new")
	})
}

func TestRecoveryStaysUnfinishedIfAReturningHostMissesItsRecord(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.powerOff("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
		s.in.Lost = nil
		s.Write("cp-1", " and work since the restore")
		s.powerOn("cp-3")
		s.Machines["cp-3"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, history.RecoveryFile) {
				return errInjected
			}
			return nil
		}
		s.goBackTo(from).exits(1, "run the same hactl cluster command again")
		s.Machines["cp-3"].Hinder = nil
		s.goBackTo(from).exits(0)
		equal(s, "data", "old and work since the restore", s.Data)
	})
}

func TestRestoreOfAnEarlierReleaseIsNotRepeated(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for _, step := range []string{history.RecoveryFile, history.HistoryFile, "node stop", "renumber-pods"} {
			t.Run(example+"/"+filepath.Base(step), func(t *testing.T) {
				simulate(t, example, func(s *site) {
					from := s.withOldSnapshot()
					s.Forgetful = true
					s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
					s.Forgetful = false
					s.leaveAsReleased(from, prefix+"1")
					s.Write(prefix+"1", " and work since the restore")
					s.killedBefore(step, func() outcome { return s.goBackTo(from) })
					s.goBackTo(from).exits(0)
					equal(s, "data", "old and work since the restore", s.Data)
				})
			})
		}
	}
}

func TestAbsentHostNoLongerStopsARecovery(t *testing.T) {
	for _, step := range []string{"reset", "join"} {
		t.Run(step, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				from := s.withOldSnapshot()
				s.failOn("cp-3", step, errors.New("input/output error"))
				s.goBackTo(from).exits(1)
				s.diagnose().exits(1, "set absent: true for it, and name it in --lost")
				s.markAbsent("cp-3")
				s.powerOff("cp-3")
				s.in.Lost = []string{"cp-3"}
				s.goBackTo(from).exits(0)
			})
		})
	}
}

func TestReadOnlyControlPlaneDoesNotBlockTheQuorumOfEtcdHosts(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.powerOff("etcd-1", "etcd-2")
		s.Machines["cp-3"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, history.RecoveryFile) {
				return errors.New("read-only file system")
			}
			return nil
		}
		if seen := s.recoverWithout("etcd-1", "etcd-2"); s.MayFail() < 0 {
			s.Fatalf("etcd has no quorum:\n%s", seen.text)
		}
	})
}

func TestHangingWorkerDoesNotKeepTheMembersFromRejoining(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.Machines["worker-1"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, "systemctl restart kubelet") {
				return clustertest.ErrStall
			}
			return nil
		}
		giveUp := time.AfterFunc(6*time.Hour, s.powerOffOperator)
		defer giveUp.Stop()
		s.goBackTo(from).exits(1, "worker-1")
		equal(s, "members", "cp-1 cp-2 cp-3", keys(s.Members))
	})
}

func TestAdviceSurvivesAClockThatWasAhead(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.goBackTo(from).exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} { // as a lead with local time in its hardware clock writes it
			records := history.Records(history.Decode([]byte(s.Machines[name].Disk[history.HistoryFile])).Records)
			records[0].Time = records[0].Time.Add(2 * time.Hour)
			data, _ := records.Encode()
			s.Machines[name].Disk[history.HistoryFile] = string(data)
		}
		time.Sleep(time.Hour)
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		s.powerOn("cp-1", "cp-2")
		s.diagnose().exits(1, "cp-1 and cp-2 were replaced on")
	})
}

// returnAsAbsent recovers the quorum on the third member, and lets the others return after the file has given them up.
func (s *site) returnAsAbsent(prefix string) (lost []string) {
	s.withOldSnapshot()
	lost = []string{prefix + "1", prefix + "2"}
	s.powerOff(lost...)
	s.recoverWithout(lost...).exits(0)
	s.markAbsent(lost[0])
	s.markAbsent(lost[1])
	s.powerOn(lost...)
	return lost
}

func TestStatusShowsAStaleQuorumOnAbsentHosts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.returnAsAbsent("cp-")
		s.diagnose().exits(1, "were replaced on")
	})
}

func TestAdviceEndsAStaleQuorumOnAbsentHosts(t *testing.T) {
	for example, prefix := range memberPrefixes {
		t.Run(example, func(t *testing.T) {
			simulate(t, example, func(s *site) {
				lost := s.returnAsAbsent(prefix)
				s.apply().exits(5, "or remove absent: true there and run: hactl cluster recover --lost "+strings.Join(lost, ","))
				s.file = strings.ReplaceAll(s.file, ", absent: true", "")
				s.recoverWithout(lost...).exits(0)
				s.allHave(append(lost, prefix+"3"), "new")
			})
		})
	}
}

func TestSurvivorOfTwoKeepsItsDataAfterAFailedRestore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("- {name: cp-3, address: 10.0.0.13, role: control-plane}\n", "")
		from := s.withOldSnapshot()
		s.failOn("cp-1", "recover --yes", errInjected)
		s.goBackTo(from).exits(1).lacks("--rollback")
		s.rollBack().exits(5, "before-recovery-").unchanged()
		equal(s, "saved data", []string{"new"}, s.savedData())
	})
}

func TestNewerWorkerGetsItsTaintsAfterAKilledRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.file += "- {name: worker-2, address: 10.0.0.22, labels: {tier: db}, taints: [{key: db, effect: NoSchedule}]}\n"
		s.apply().exits(0)
		s.killedBefore("kubectl taint", func() outcome { return s.goBackTo(from) })
		status := s.diagnose()
		if len(s.Nodes["worker-2"].Taints) == 0 && status.code == 0 && !strings.Contains(status.text, "hactl cluster apply") {
			s.Errorf("worker-2 lacks its taint, and status says:\n%s", status.text)
		}
		s.apply().exits(0)
		equal(s, "label", "db", s.Nodes["worker-2"].Labels["tier"])
		equal(s, "taints", 1, len(s.Nodes["worker-2"].Taints))
	})
}

func TestStoppedHostAfterAnSQLRestoreIsNoRecovery(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		from := s.withOldSnapshot()
		s.wipe("cp-1")
		s.failOn("cp-1", "check", errInjected)
		s.recover(from).exits(1, "the members have rejoined")
		s.Before = nil
		s.diagnose().lacks("hactl cluster recover")
		s.Machines["cp-1"].ResumePending = true // as after hactl node reboot there
		s.diagnose().lacks("an earlier hactl")
	})
}

func TestWorkersWordAboutARecoveryIsIgnored(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withOldSnapshot()
		s.Machines["worker-1"].Disk[history.RecoveryFile] = `{"kind": "` + string(history.GoingBack) + `", "began": "2000-01-01T00:00:00Z"}`
		s.diagnose().lacks("hactl cluster recover")
		s.apply().exits(0)
		s.repair().exits(0)
		s.rebootAll().exits(0)
	})
}

func TestRestartOfSystemPodsFailsIfNoPodCanBeInspected(t *testing.T) {
	var script string
	simulate(t, "stacked", func(s *site) {
		s.goBackTo(s.withOldSnapshot()).exits(0)
		script = s.Calls[slices.IndexFunc(s.Calls, func(argv []string) bool { return slices.Contains(argv, "restart-system-pods") })][2]
	})
	dir := t.TempDir()
	const crictl = "#!/bin/sh\ncase $1 in pods) echo a1 ;; *) echo DeadlineExceeded >&2; exit 1 ;; esac\n"
	if err := os.WriteFile(filepath.Join(dir, "crictl"), []byte(crictl), 0o700); err != nil {
		t.Fatal(err)
	}
	sh := exec.CommandContext(t.Context(), "sh", "-c", script)
	sh.Env = []string{fmt.Sprint("PATH=", dir, ":/usr/bin:/bin")}
	if out, err := sh.CombinedOutput(); err == nil {
		t.Fatalf("it has restarted nothing, and succeeds: %s", out)
	}
}

func TestRollbackBringsTheHostOfTheEndpointBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("10.0.0.100:16443", "api.example.com:6443")
		s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
		s.Names["api.example.com"] = "10.0.0.12"
		from := s.withOldSnapshot()
		s.failOn("cp-2", "recover --yes", errInjected)
		s.goBackTo(from).exits(1, "--rollback")
		s.Before = nil
		s.rollBack().exits(0)
		s.allHave([]string{"cp-1", "cp-2", "cp-3"}, "new")
	})
}

func TestRecoveriesOfAnEarlierReleaseCanBeFinished(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for _, step := range []string{"recover --yes", "stop-pods", "reset", " join", "mv --backup"} {
			t.Run(example+"/"+step, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					s.split(prefix, splitCase{members: 5})
					lost := []string{prefix + "1", prefix + "2", prefix + "3"}
					s.powerOff(lost...)
					s.Forgetful = true
					s.Before = func(_ *clustertest.Machine, line string) error {
						if strings.Contains(line, step) {
							return errInjected
						}
						return nil
					}
					if s.recoverWithout(lost...).code == 0 {
						return
					}
					s.Before, s.Forgetful = nil, false
					for _, m := range s.Machines {
						delete(m.Disk, history.RecoveryFile)
					}
					s.recoverWithout(lost...).exits(0)
					s.allHave([]string{prefix + "4", prefix + "5"}, "original")
				})
			})
		}
	}
}

func TestSideThatARollbackKeptCanBeReplacedLater(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.failOn("cp-1", "recover --yes", errInjected)
		s.goBackTo(from).exits(1)
		s.Before = nil
		s.rollBack().exits(0)
		s.powerOff("cp-1", "cp-2")
		s.recoverWithout("cp-1", "cp-2").exits(0)
		s.powerOn("cp-1", "cp-2")
		s.diagnose().exits(1, "keep the data of the recovered cluster, cp-3")
	})
}

func TestReturningLeadDoesNotReviveItsSupersededRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withOldSnapshot()
		s.powerOff("cp-2", "cp-3")
		s.killedBefore("rm -f "+history.RecoveryFile, func() outcome { return s.recoverWithout("cp-2", "cp-3") })
		s.powerOff("cp-1")
		s.powerOn("cp-2")
		s.recoverWithout("cp-1", "cp-3").exits(0)
		s.Write("cp-2", " and a month of work")
		s.powerOn("cp-1", "cp-3")
		s.diagnose().exits(1).lacks("to finish a recovery")
	})
}

func TestFinishedRecoveryLeavesNoToken(t *testing.T) {
	for _, step := range []string{"join --config", "token delete"} {
		simulate(t, "stacked", func(s *site) {
			from := s.withOldSnapshot()
			s.killedBefore(step, func() outcome { return s.goBackTo(from) })
			s.goBackTo(from).exits(0)
			equal(s, "tokens", "", keys(s.Tokens))
		})
	}
}
