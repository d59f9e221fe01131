package cluster_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const goingBackIsUnfinished = "the recovery that goes back to a snapshot is not finished"

// failRestore leaves the first member without its data, and the others stopped.
func (s *site) failRestore() (cluster.Snapshot, []string) {
	from, members := s.monday()
	from.KeyFile = "my key"
	s.in.AllowDataLoss = true
	s.Halfway = func(_ *clustertest.Machine, line string) error {
		if strings.HasPrefix(line, "hactl recover") {
			return errors.New("cannot pull the image")
		}
		return nil
	}
	s.recover(from).exits(1, "cannot pull the image")
	s.Halfway = nil
	return from, members
}

func (s *site) onHost(host, command string) { (&operator{site: s}).onHost(host, command) }

func (s *site) rollBack() outcome {
	s.in.Rollback = true
	defer func() { s.in.Rollback = false }()
	return s.recover(cluster.Snapshot{})
}

func TestEveryCommandLeadsWithAnUnfinishedRecovery(t *testing.T) {
	for example := range memberPrefixes {
		simulate(t, example, func(s *site) {
			from, _ := s.failRestore()
			finish := "hactl cluster recover --snapshot " + from.File + " --passphrase-file 'my key' --allow-data-loss\n"
			for code, seen := range map[faults.Code][]func() outcome{1: {s.diagnose}, 5: {s.apply, s.plan, s.repair, func() outcome {
				return s.reboot(cluster.RebootOptions{IfNeeded: true})
			}, func() outcome { return s.recover(cluster.Snapshot{}) }}} {
				for _, run := range seen {
					o := run().exits(code, finish, "hactl cluster recover --rollback\n").lacks("node resume", "cluster reboot", "cluster apply", "not known")
					o.unchanged()
					first, _, _ := strings.Cut(o.text, "\n")
					equal(s, "the first line names the recovery: "+first, true, strings.HasSuffix(first, goingBackIsUnfinished))
				}
			}
		})
	}
}

func TestRollbackLosesNoWrite(t *testing.T) {
	for example := range memberPrefixes {
		simulate(t, example, func(s *site) {
			_, members := s.failRestore()
			s.rollBack().exits(0).ran("worker-1: systemctl restart kubelet", "worker-1: restart-system-pods")
			s.neverRan("hactl recover")
			s.allHave(members, "friday")
			s.diagnose().exits(0)
			s.rollBack().exits(5, "nothing to roll back", "recover --snapshot before-recovery-").unchanged()
		})
	}
}

func TestRollbackIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		example string
		before  func(*site)
		says    []string
	}{
		"AfterTheRestore": {"stacked", func(s *site) {
			from, _ := s.monday()
			s.in.AllowDataLoss = true
			s.failOn("cp-2", "join", errors.New("it fails"))
			s.recover(from).exits(1).lacks("--rollback")
		}, []string{"has been restored", "recover --snapshot before-recovery-cp-1", "to finish a recovery"}},
		"WithoutAMajority": {"single", func(s *site) { s.failRestore() }, []string{"too few members", "recover --snapshot before-recovery-cp-1"}},
		"OfASplit": {"stacked", func(s *site) {
			s.choose(s.split("cp-", splitCases["FirstOfThree"]), "cp-1")
			s.failOn("cp-1", "reset", errors.New("it fails"))
			s.recover(cluster.Snapshot{}).exits(1).lacks("--rollback")
		}, []string{"only going back", "recover --snapshot before-recovery-cp-1"}},
		"OfNothing": {"stacked", func(s *site) { s.apply().exits(0) }, []string{"nothing to roll back", "snapshot list"}},
		"SilentRestorer": {"stacked", func(s *site) {
			s.failRestore()
			s.Machines["cp-1"].Off = true
		}, []string{"--lost cp-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				c.before(s)
				s.rollBack().exits(5, c.says...).unchanged()
			})
		})
	}
	simulate(t, "stacked", func(s *site) {
		from, _ := s.monday()
		s.in.Rollback = true
		s.recover(from).exits(2, "leave out --snapshot").unchanged()
	})
}

// The message of the failure names the rollback only where that works.
func TestFailedRestoreNamesTheWaysOn(t *testing.T) {
	for example, offersRollback := range map[string]bool{"stacked": true, "single": false} {
		simulate(t, example, func(s *site) {
			from, _ := s.monday()
			s.in.AllowDataLoss = true
			s.failOn("cp-1", "recover --yes", faults.CodeUnsafe.Fault("it refuses", nil, "mend it"))
			seen := s.recover(from).exits(1, "run the same hactl cluster command again")
			equal(s, "a rollback is offered", offersRollback, strings.Contains(seen.text, "--rollback"))
		})
	}
}

func TestSecondAttemptRestores(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.monday()
		s.in.AllowDataLoss = true
		s.failOn("cp-1", "recover --yes", errors.New("cannot pull the image"))
		s.recover(from).exits(1)
		s.Before = nil
		for _, address := range []string{"10.0.0.12", "10.0.0.13"} { // the first one waits for a quorum in vain
			conn, err := s.operator.Dial(s.Context(), address)
			noError(s, err)
			_, err = conn.Run(s.Context(), remote.Command{Argv: []string{nodeinfo.InstallPath, "--output=json", "node", "resume"}, Stdout: io.Discard})
			noError(s, err)
		}
		s.diagnose().lacks("--allow-data-loss")
		s.repair().exits(0).ran("cp-2: node resume")
		s.allHave(members, "friday")
		equal(s, "the file of the recovery", "", s.Machines["cp-2"].Disk[history.RecoveryFile])
		s.recover(from).exits(0)
		s.allHave(members, "monday")
	})
}

func TestFailedCheckSkipsNoLaterRestore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.monday()
		s.in.AllowDataLoss = true
		s.failOn("cp-1", "check", errors.New("interrupted"))
		s.recover(from).exits(1, "to go on: hactl cluster apply").lacks("same hactl cluster command")
		s.Before = nil
		s.diagnose().lacks(goingBackIsUnfinished)
		s.Data = "a month later"
		s.recoverPlan(from).exits(0, "this restores anew")
		s.recover(from).exits(0)
		s.allHave(members, "monday")
	})
}

func TestFinishingKeepsTheWritesSinceTheRestore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.monday()
		s.in.AllowDataLoss = true
		s.failOn("cp-2", "reset", errors.New("it fails"))
		s.recover(from).exits(1)
		s.Before = nil
		s.Write("cp-1", " evening")
		s.recover(from).exits(0, "only does the rest").neverRan("hactl recover")
		s.allHave(members, "monday evening")
	})
}

func TestInterruptedRestoreGoesOnOnlyWithItsSnapshot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.failRestore()
		s.recover(from).exits(0).neverRan("cp-1: hactl reset")
		s.allHave(members, "monday")
	})
	simulate(t, "stacked", func(s *site) {
		_, members := s.failRestore()
		s.recover(withPassphrase(s.writeLocal("tuesday", clustertest.ArchiveWith(passphrase+"\n", "tuesday")), passphrase)).exits(0)
		s.allHave(members, "tuesday")
	})
}

// leaveAsReleased replaces the files of an unfinished run by those that commit 83f4c09 leaves.
func (s *site) leaveAsReleased(from cluster.Snapshot, lead string) {
	for _, m := range s.Machines {
		delete(m.Disk, history.RecoveryFile)
		delete(m.Disk, history.HistoryFile)
		if m.Disk[state.UncheckedFile] != "" {
			m.Disk[state.UncheckedFile] = "hactl cluster recover will check this node, after going back to a snapshot.\n"
		}
	}
	content, err := os.ReadFile(from.File)
	if err != nil {
		s.Fatal(err)
	}
	if lead != "" {
		s.Machines[lead].Disk["/var/lib/hactl/restored-from"] = clustertest.Sum(string(content)) + "\n"
	}
}

func TestReleasedGoingBackIsFinished(t *testing.T) {
	for name, c := range map[string]struct {
		failing, host, lead string
		isRestored          bool
	}{
		"Stopped":  {"reset", "cp-1", "", false},
		"Reset":    {"recover --yes", "cp-1", "cp-1", false},
		"Restored": {"reset", "cp-2", "cp-1", true},
		"Joining":  {"token create", "cp-1", "cp-1", true},
	} {
		for _, rollsBack := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", rollsBack), func(t *testing.T) {
				simulate(t, "stacked", func(s *site) {
					from, members := s.monday()
					s.in.AllowDataLoss, s.Forgetful = true, true
					s.failOn(c.host, c.failing, errors.New("it fails"))
					s.recover(from).exits(1)
					s.Before, s.Forgetful = nil, false
					s.leaveAsReleased(from, c.lead)
					s.diagnose().exits(1, goingBackIsUnfinished, "an earlier hactl has begun it")
					want := "monday"
					if s.Write("cp-1", " evening") {
						want += " evening"
					}
					switch {
					case rollsBack && c.isRestored:
						s.rollBack().exits(5, "has been restored").unchanged()
						return
					case rollsBack:
						s.rollBack().exits(0)
						want = "friday"
					default:
						s.recover(from).exits(0)
					}
					s.allHave(members, want)
					equal(s, "the earlier mark", "", s.Machines["cp-1"].Disk["/var/lib/hactl/restored-from"])
				})
			})
		}
	}
}

// That release writes its mark before the restore, and a repair leaves it.
func TestReleasedMarkSkipsNoRestore(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.monday()
		s.in.AllowDataLoss = true
		s.failOn("cp-1", "recover --yes", errors.New("cannot pull the image"))
		s.recover(from).exits(1)
		s.Before = nil
		s.leaveAsReleased(from, "cp-1")
		s.PowerOn("cp-3")
		s.onHost("cp-2", "node resume")
		s.onHost("cp-3", "node resume")
		s.repair().exits(0)
		s.recover(from).exits(0)
		s.allHave(members, "monday")
	})
}

func TestEtcdHostsTakeOnlyASnapshotWithThePresentCA(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from, _ := s.monday()
		s.in.AllowDataLoss = true
		s.writeLocal("monday", clustertest.ArchiveOf(passphrase+"\n", "sha256:"+clustertest.Sum("another CA")))
		s.recover(from).exits(5, "of another cluster").neverRan("hactl ")
	})
}

// A member that has lost its quorum is saved once it has stopped, even if it is to restore the snapshot in place.
func TestGoingBackWithoutAQuorum(t *testing.T) {
	for example, prefix := range memberPrefixes {
		simulate(t, example, func(s *site) {
			from, _ := s.monday()
			s.in.AllowDataLoss, s.in.Lost = true, []string{prefix + "2", prefix + "3"}
			s.Machines[prefix+"2"].Off, s.Machines[prefix+"3"].Off = true, true
			s.forbidLossOf("friday")
			s.recover(from).exits(0).ran(prefix+"1: node stop", prefix+"1: etcd snapshot save", prefix+"1: recover --yes")
			s.allHave([]string{prefix + "1"}, "monday")
		})
	}
}

func TestPlanSaysWhatApplicationsLose(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, _ := s.monday()
		saved := time.Now()
		s.writeLocal("monday", fmt.Sprintf(`{"format":1,"time":%q}`+"\n", saved.Format(time.RFC3339)))
		pods := func(created time.Time, names ...string) (list []clustertest.Pod) {
			for _, name := range names {
				list = append(list, clustertest.Pod{Namespace: "shop", Name: name, Created: created})
			}
			return list
		}
		s.Machines["cp-1"].Pods = pods(saved.Add(time.Hour), "a", "b", "c")
		s.Machines["cp-3"].Pods = append(pods(saved.Add(-time.Hour), "d", "e"), clustertest.Pod{Namespace: "kube-system", Name: "dns"})
		s.Machines["worker-1"].Pods = append(pods(saved.Add(-time.Hour), "old"), pods(saved.Add(time.Hour), "db")...)
		s.in.AllowDataLoss = true
		s.Before = func(m *clustertest.Machine, line string) error {
			if m.Hostname == "cp-2" && strings.HasPrefix(line, "crictl") {
				return errors.New("the runtime does not answer")
			}
			return nil
		}
		s.recoverPlan(from).exits(0, "the reset of cp-1, cp-2, cp-3 stops 5 pods (shop/a, shop/b, shop/c",
			"the reset of cp-2 stops any pods there", "newer than the snapshot, and so stopped: 1 pod (shop/db)").lacks("shop/old", "keep running")

		s.Machines["cp-2"].Off, s.Machines["cp-3"].Off, s.in.Lost = true, true, []string{"cp-2", "cp-3"}
		s.recoverPlan(from).exits(0, "the reset of cp-1 stops 3 pods", "hactl cannot tell how many")
		s.recoverPlan(cluster.Snapshot{}).exits(0).lacks("the reset of", "newer than")
	})
}

func TestPodsEndBeforeTheirHostIsReset(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, _ := s.monday()
		s.in.AllowDataLoss = true
		s.recover(from).exits(0)
		for _, name := range planes {
			s.ran(name+": stop-pods", "cp-1: reset", "cp-1: recover --yes")
		}
		s.neverRan("node drain")
	})
}

// A member that was restored by hand lists itself at localhost, where no other could join it.
func TestRollbackRebuildsAMemberThatWasRestoredByHand(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		from := s.withOldSnapshot()
		s.RestoreByHand("etcd-1")
		s.wipe("etcd-2")
		s.wipe("etcd-3")
		data := s.DataOf("etcd-1")
		s.killedBefore("recover --yes", func() outcome { return s.goBackTo(from) })
		s.rollBack().exits(0)
		s.allHave([]string{"etcd-1", "etcd-2", "etcd-3"}, data)
	})
}
