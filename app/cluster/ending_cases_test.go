package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
)

const proxyPods = "pods of kube-proxy"

func failingPods(thing string, nodes ...string) faults.Finding {
	f := faults.Finding{Code: faults.PodsFailing, Thing: thing, Affected: nodes, What: fmt.Sprint(thing, " fail on ", nodes)}
	if len(nodes) == 1 {
		f.Node = nodes[0]
	}
	return f
}

// replaceDiagnosis changes the diagnoses in one way before the first change of a run, and in another after it.
func (s *site) replaceDiagnosis(before, after func(*health.Status)) {
	s.Diagnosis = func(status *health.Status) {
		if len(s.Changes) == 0 {
			before(status)
		} else {
			after(status)
		}
	}
}

func TestFindingThatSpreadsOrChangesIsNew(t *testing.T) {
	for name, c := range map[string]struct {
		before, after faults.Finding
		want          faults.Code
	}{
		"OtherApplication": {failingPods(check.DNSPods, "cp-1"), failingPods(proxyPods, "cp-1"), 1},
		"MoreNodes":        {failingPods(proxyPods, "cp-1", "cp-2"), failingPods(proxyPods, "cp-1", "cp-2", "cp-3"), 1},
		"OtherNode":        {failingPods(proxyPods, "cp-1", "cp-2"), failingPods(proxyPods, "cp-3"), 1},
		"FewerNodes":       {failingPods(proxyPods, "cp-1", "cp-2"), failingPods(proxyPods, "cp-2"), 0},
		"DNSHasMoved":      {failingPods(check.DNSPods, "cp-1"), failingPods(check.DNSPods, "cp-2"), 0},
		"MoreOfDNS":        {failingPods(check.DNSPods, "cp-1"), failingPods(check.DNSPods, "cp-1", "cp-2"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			running(t, func(s *site) {
				s.replaceDiagnosis(finds(c.before), finds(c.after))
				changingCommands["Encrypt"](s).exits(c.want, c.after.What)
			})
		})
	}
}

func TestTroubledMachineThatLosesItsAPIServerIsNew(t *testing.T) {
	running(t, func(s *site) {
		down := finds(faults.Finding{Code: faults.MachineDown, Node: "cp-3", What: "cp-3 is in trouble"})
		s.replaceDiagnosis(down, func(status *health.Status) {
			down(status)
			status.APIServers.Items = append(status.APIServers.Items, health.APIServer{Name: "cp-3", State: health.Refused})
		})
		changingCommands["Encrypt"](s).exits(1, "problem: cp-3 is in trouble")
	})
}

func TestTenantsPodsNeitherFailNorDelayARun(t *testing.T) {
	running(t, func(s *site) {
		stuck := failingPods(check.TenantPods, "worker-1")
		o, looks, _ := s.atEnding(func(status *health.Status, _ time.Duration) { finds(stuck)(status) })
		o.exits(0, "Done.", "note: "+stuck.What)
		equal(s, "diagnoses", 1, looks)
	})
}

func TestMissingPodNetworkExcusesOnlyPodsThatNeedIt(t *testing.T) {
	for thing, want := range map[string]faults.Code{check.DNSPods: 0, proxyPods: 1} {
		simulate(t, "stacked", func(s *site) {
			s.edit("podNetwork: flannel", "")
			s.afterChange(finds(failingPods(thing, "cp-1", "cp-2")))
			s.apply().exits(want, thing)
		})
	}
}

func TestOnlyAServerThatLeavesExcusesADeadAddress(t *testing.T) {
	for host, want := range map[string]faults.Code{"worker-1": 1, "cp-3": 0} {
		running(t, func(s *site) {
			s.add("cp-4", "control-plane")
			s.markAbsent(host)
			s.afterChange(finds(faults.Finding{Code: faults.AddressDead, What: "an address is dead"}))
			s.apply().exits(want, "an address is dead")
		})
	}
}

func TestPodThatKeepsCrashingIsNotOnlyStarting(t *testing.T) {
	running(t, func(s *site) {
		o, _, _ := s.atEnding(func(status *health.Status, since time.Duration) {
			if since%time.Minute < 20*time.Second {
				status.Starting = []string{"kube-scheduler-cp-3"}
			} else {
				finds(failingPod("cp-3"))(status)
			}
		})
		o.exits(1, "problem: a pod fails on cp-3")
	})
}

func TestLateFindingIsDoubtedLikeAnEarlyOne(t *testing.T) {
	running(t, func(s *site) {
		o, _, _ := s.atEnding(func(status *health.Status, since time.Duration) {
			if since < 80*time.Second {
				finds(failingPod("cp-2"))(status)
			} else if since < 100*time.Second {
				finds(failingPod("cp-3"))(status)
			}
		})
		o.exits(0, "Done.")
	})
}

// A static pod keeps its name when a run replaces it, and a run may follow one that was killed.
func TestEndingWaitsForAPodThatWasStartingBefore(t *testing.T) {
	running(t, func(s *site) {
		looks := 0
		s.Diagnosis = func(status *health.Status) {
			if looks++; looks < 10 {
				status.Starting = []string{"kube-scheduler-cp-3"}
			} else {
				finds(failingPod("cp-3"))(status)
			}
		}
		changingCommands["Apply"](s).exits(1, "problem: a pod fails on cp-3")
	})
}

func TestRepeatedRunNamesWhatTheFirstHasBroken(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		running(t, func(s *site) {
			s.afterChange(finds(failingPod("cp-3")))
			if isKilled {
				s.add("worker-2", "worker")
				in := s.input()
				in.Access.Notify = func(e cluster.Event) {
					if strings.HasPrefix(e.Reason, "waiting: a pod fails") {
						s.powerOffOperator()
					}
				}
				s.saw(cluster.Apply(s.Context(), in)).exits(1).lacks("Done.")
				time.Sleep(10 * time.Minute)
			} else {
				changingCommands["Apply"](s).exits(1)
			}
			s.Diagnosis = finds(failingPod("cp-3"))
			s.apply().exits(0, "Nothing to do. But something needs attention", "note: a pod fails on cp-3")
		})
	}
}

func TestCommandWithoutStepsNamesANodeThatIsDown(t *testing.T) {
	running(t, func(s *site) {
		s.Machines["worker-1"].Broken = true
		s.reboot(cluster.RebootOptions{BootedBefore: time.Now().Add(-48 * time.Hour)}).exits(0, "worker-1: the node is not ready")
	})
}

func TestRunThatIsOvertakenInItsEndingSaysSo(t *testing.T) {
	running(t, func(s *site) {
		s.add("worker-2", "worker")
		run := s.asleepAt(func(exchange string) bool {
			return len(s.Changes) > 0 && strings.Contains(exchange, "--diagnose-objects")
		}, s.applying)
		s.add("worker-3", "worker")
		asColleague(s.apply).exits(0)
		run.stopsAsOvertaken(false)
	})
}

func TestHostThatFallsSilentInTheEndingFailsTheRunUnlessItReturns(t *testing.T) {
	for returns, want := range map[bool]faults.Code{false: 1, true: 0} {
		running(t, func(s *site) {
			o, _, _ := s.atEnding(func(status *health.Status, since time.Duration) {
				if since > 0 {
					return
				}
				status.Starting = []string{"coredns-1"}
				time.AfterFunc(time.Millisecond, func() { s.Meanwhile(func() { s.powerOff("worker-1") }) }) // before the next look
				if returns {
					time.AfterFunc(30*time.Second, func() { s.Meanwhile(func() { s.powerOn("worker-1") }) })
				}
			})
			o.exits(want)
		})
	}
}

func TestHealthyChangesNeverWaitInTheirEnding(t *testing.T) {
	for _, example := range []string{"single", "stacked", "external-etcd"} {
		for _, name := range []string{"Apply", "Reboot", "Renew", "RotateCA", "Encrypt"} {
			t.Run(example+"/"+name, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					s.apply().exits(0)
					time.Sleep(time.Hour)
					s.in.AllowOutage = true
					looks := 0
					s.afterChange(func(*health.Status) { looks++ })
					changingCommands[name](s).exits(0).lacks("attention")
					equal(s, "diagnoses after the first change", 1, looks)
				})
			})
		}
	}
}
