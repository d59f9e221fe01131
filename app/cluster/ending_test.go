package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// changingCommands prepare a running cluster, and run a command that changes it.
var changingCommands = map[string]func(*site) outcome{
	"Apply": func(s *site) outcome {
		s.add("worker-2", "worker")
		return s.apply()
	},
	"Reboot":   (*site).rebootAll,
	"Renew":    func(s *site) outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "all")) },
	"RotateCA": func(s *site) outcome { return s.rotateCA(allKeys) },
	"Encrypt":  func(s *site) outcome { return s.encryption(cluster.EnableEncryption) },
	"Drop": func(s *site) outcome {
		s.editByHand("cp-2")
		return s.diff(cluster.DiffOptions{Drop: true})
	},
	"Recover": func(s *site) outcome {
		s.powerOff("cp-1", "cp-2")
		return s.recoverWithout("cp-1", "cp-2")
	},
	"Repair": func(s *site) outcome {
		s.damage("worker-1", lostFile("/var/lib/kubelet/config.yaml", nodeinfo.Write))
		return s.repair()
	},
}

// running runs a test on a cluster that has existed for a while.
func running(t *testing.T, test func(*site)) {
	t.Helper()
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		time.Sleep(time.Hour)
		s.Changes = nil
		test(s)
	})
}

// afterChange changes each diagnosis from the first change of the next run on.
func (s *site) afterChange(change func(*health.Status)) {
	s.Diagnosis = func(status *health.Status) {
		if len(s.Changes) > 0 {
			change(status)
		}
	}
}

func finds(findings ...faults.Finding) func(*health.Status) {
	return func(status *health.Status) { status.Findings = append(status.Findings, findings...) }
}

func failingPod(node string) faults.Finding {
	what := fmt.Sprintf("a pod fails on %s at %s", node, time.Now().Format(time.TimeOnly))
	return faults.Finding{Code: faults.PodsFailing, Node: node, What: what}
}

// atEnding changes the diagnoses of an apply that adds a worker, which gets the time since the first of them. It returns
// their number, and how long they have taken.
func (s *site) atEnding(change func(*health.Status, time.Duration)) (o outcome, looks int, took time.Duration) {
	var began time.Time
	s.afterChange(func(status *health.Status) {
		if looks == 0 {
			began = time.Now()
		}
		looks++
		took = time.Since(began)
		change(status, took)
	})
	o = changingCommands["Apply"](s)
	return o, looks, took
}

func TestEachCommandEndsWithANewFinding(t *testing.T) {
	for name, command := range changingCommands {
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				s.afterChange(finds(failingPod("cp-3")))
				command(s).exits(1, "a pod fails on cp-3").lacks("Done.", "Repaired.", "Nothing differs")
			})
		})
	}
}

func TestEachCommandNamesWhatIsNotItsFault(t *testing.T) {
	for name, command := range changingCommands {
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				s.afterChange(func(status *health.Status) {
					status.AddUnready([]nodeinfo.UnreadyWorkload{{Workload: "shop/db", Why: "no node fits"}})
					finds(
						faults.Finding{Code: faults.DefaultFailed, Node: "cp-3", What: "no timer"},
						faults.Finding{Code: faults.PoliciesUnchosen, What: "idle policies"},
					)(status)
				})
				command(s).exits(0, "shop/db has no ready pod", "note: no timer")
			})
		})
	}
}

func TestOlderFindingIsKnownInOtherWords(t *testing.T) {
	for name, command := range changingCommands {
		if name == "Recover" || name == "Repair" { // one cannot know it, and the other is there to end it
			continue
		}
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				s.Diagnosis = func(status *health.Status) { finds(failingPod("worker-1"))(status) }
				command(s).exits(0, "note: a pod fails on worker-1")
			})
		})
	}
}

func TestOlderFindingHidesNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		before string
		after  []string
		want   faults.Code
	}{
		"OtherNode":    {before: "worker-1", after: []string{"cp-3"}, want: 1},
		"SecondOfKind": {before: "worker-1", after: []string{"worker-1", "worker-1"}, want: 1},
		"Spread":       {before: "worker-1", after: []string{""}, want: 1},
		"Shrunk":       {before: "", after: []string{"worker-1"}, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				s.Diagnosis = func(status *health.Status) {
					nodes := []string{c.before}
					if len(s.Changes) > 0 {
						nodes = c.after
					}
					for _, node := range nodes {
						finds(failingPod(node))(status)
					}
				}
				changingCommands["Encrypt"](s).exits(c.want, "a pod fails")
			})
		})
	}
}

func TestMachinesThatShareAFindingCountOneByOne(t *testing.T) {
	running(t, func(s *site) {
		s.addWorkers(8)
		s.apply().exits(0)
		for i := 1; i <= 7; i++ {
			s.Machines[fmt.Sprint("worker-", i)].Broken = true
		}
		s.encryption(cluster.EnableEncryption).exits(0, "Done.", "note: worker-1: the node is not ready")
		s.After = func(string) { s.Machines["worker-8"].Broken = true }
		s.encryption(cluster.RotateEncryption).exits(1, "problem: worker-8: the node is not ready").lacks("problem: worker-1")
	})
}

func TestOlderDamageFailsNoCommandThatIsNotThereForIt(t *testing.T) {
	running(t, func(s *site) {
		latent := lostFile("/etc/sysctl.d/hactl.conf", nodeinfo.Write)
		latent.Latent = true
		s.damage("worker-1", lostFile(kubeletPEM, nodeinfo.Write), latent)
		s.rebootAll().exits(0, "Done.", "note: worker-1: "+kubeletPEM+" is missing")
		s.After = func(string) { s.Machines["worker-1"].Damage[1].Latent = false }
		s.rebootAll().exits(1, "damage: worker-1: "+latent.Thing).lacks("Done.", "damage: worker-1: "+kubeletPEM)
	})
}

func TestOwnLockMakesNoFindingAdvice(t *testing.T) {
	withLoginFile(t, func(s *site) {
		s.After = func(string) { s.Machines["cp-2"].Disk[loginFile] = "second" }
		s.rebootAll().exits(1, "problem: "+copiesDiffer).lacks("a command is at work")
	})
}

func TestUnequalCopiesAreKnownBeforeARun(t *testing.T) {
	withLoginFile(t, func(s *site) {
		s.Machines["cp-2"].Disk[loginFile] = "second"
		changingCommands["Renew"](s).exits(0, "note: "+copiesDiffer)
	})
}

func TestEndingWaitsOnlyAsLongAsItMust(t *testing.T) {
	starts := func(status *health.Status) { status.Starting = []string{"kube-scheduler-cp-1"} }
	isIncomplete := func(status *health.Status) { status.Incomplete = true }
	fails := finds(faults.Finding{Code: faults.PodsFailing, What: "a pod fails"})
	for name, c := range map[string]struct {
		// first holds until the time, and then does later, which may be nil.
		first, later func(*health.Status)
		until        time.Duration
		code         faults.Code
		text         string
		took         time.Duration
	}{
		"Starts":          {first: starts, until: 150 * time.Second, text: "Done.", took: 150 * time.Second},
		"StartsAndFails":  {first: starts, later: fails, until: 3 * time.Minute, code: 1, text: "a pod fails", took: 270 * time.Second},
		"StartsForEver":   {first: starts, until: time.Hour, text: "note: still starting: kube-scheduler-cp-1", took: 4 * time.Minute},
		"Stale":           {first: fails, until: time.Minute, text: "Done.", took: time.Minute},
		"Lasting":         {first: fails, until: time.Hour, code: 1, text: "problem: a pod fails", took: 90 * time.Second},
		"IncompleteHides": {first: isIncomplete, later: fails, until: time.Minute, code: 1, text: "a pod fails", took: 150 * time.Second},
		"StaysIncomplete": {first: isIncomplete, until: time.Hour, text: "have run out of time", took: 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				o, _, took := s.atEnding(func(status *health.Status, since time.Duration) {
					if since < c.until {
						c.first(status)
					} else if c.later != nil {
						c.later(status)
					}
				})
				o.exits(c.code, c.text)
				equal(s, "the wait", c.took, took)
			})
		})
	}
}

func TestHealthyRunEndsWithOneDiagnosis(t *testing.T) {
	running(t, func(s *site) {
		o, looks, _ := s.atEnding(func(*health.Status, time.Duration) {})
		o.exits(0, "Done.")
		equal(s, "diagnoses after the first change", 1, looks)

		s.add("worker-3", "worker")
		since := len(s.Calls)
		s.apply().exits(0)
		equal(s, "diagnoses, with the plan's", 2, s.callsWith("--diagnose-objects", since))

		since = len(s.Calls)
		s.apply().exits(0, "Nothing to do")
		s.reboot(cluster.RebootOptions{BootedBefore: time.Now().Add(-48 * time.Hour)}).exits(0, "Nothing to do")
		equal(s, "diagnoses of two runs without steps", 1, s.callsWith("--diagnose-objects", since))
	})
}

func TestRecoveryWithAFindingNeedsNoRepeating(t *testing.T) {
	running(t, func(s *site) {
		s.afterChange(finds(failingPod("cp-3"), faults.Finding{Code: faults.SnapshotOverdue, What: "an old snapshot"}))
		changingCommands["Recover"](s).exits(1, "The cluster is recovered; do not repeat the recovery.", "note: an old snapshot").
			lacks("hactl cluster recover", "same command")
	})
}

func TestInterruptedEndingSaysThatTheStepsHaveRun(t *testing.T) {
	running(t, func(s *site) {
		s.powerOff("cp-1", "cp-2")
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.afterChange(finds(failingPod("cp-3")))
		ctx, interrupt := context.WithCancel(s.Context())
		defer interrupt()
		in := s.input()
		in.Access.Notify = func(e cluster.Event) {
			if strings.HasPrefix(e.Reason, "waiting: a pod fails") {
				interrupt()
			}
		}
		s.saw(cluster.Recover(ctx, in, cluster.Snapshot{})).exits(faults.CodeInterrupted, "need no repeating", "last seen: a pod fails").
			lacks("same command")
	})
}
