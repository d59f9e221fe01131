package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
)

// withThreeWorkers runs a test on a cluster with one control plane, which has been up for an hour.
func withThreeWorkers(t *testing.T, test func(*site)) {
	t.Helper()
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage = true
		s.add("worker-3", "worker")
		s.add("worker-2", "worker")
		s.add("worker-1", "worker")
		s.apply().exits(0)
		time.Sleep(time.Hour)
		test(s)
	})
}

// afterSettingsOf calls do whenever a run has changed the settings of a host.
func (s *site) afterSettingsOf(host string, do func(*clustertest.Machine)) {
	s.After = func(change string) {
		if strings.HasPrefix(change, host+": hactl node configure") {
			do(s.Machines[host])
		}
	}
}

func TestWorkerThatFailsDuringADrainCheckHoldsTheDrainBack(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		s.edit("name: worker-1,", "name: worker-1, labels: {pool: storage},")
		s.set("Hosts", "maxUnavailable: 1\ndrainChecks: [{name: store, selector: pool=storage, check: store-status}]")
		s.DrainCheck = func(string, string) (string, int) {
			s.Machines["worker-3"].Broken = true
			return "", 0
		}
		s.rebootAll().exits(faults.CodeTimeout, "maxUnavailable is 1", "down or cordoned: worker-3").neverRan("node drain worker-1")
	})
}

func TestNoDrainBeginsWithoutItsForecast(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		s.Before = func(_ *clustertest.Machine, line string) error {
			if len(s.Changes) > 0 && strings.HasPrefix(line, "hactl node drain worker-1 --dry-run") {
				return errors.New("the pods cannot be listed")
			}
			return nil
		}
		s.rebootAll().exits(1, "the pods cannot be listed").neverRan("worker-")
		s.noCordon()
	})
}

func TestOnlyARefusedRebootEndsItsDrain(t *testing.T) {
	for _, c := range []struct {
		reason  string
		code    faults.Code
		drained bool
	}{
		{"the update may be half done", faults.CodeFailed, true},
		{"nothing has begun", faults.CodeUnsafe, false},
	} {
		withThreeWorkers(t, func(s *site) {
			s.failOn("worker-1", "node reboot", c.code.Fault("it does not reboot", nil))
			s.reboot(cluster.RebootOptions{BootedBefore: time.Now(), Run: "apt-get -y upgrade"}).exits(c.code, "it does not reboot")
			equal(s, c.reason+": drained", c.drained, s.Nodes["worker-1"].Drained)
		})
	}
}

func TestWorkerThatAChangeHasBrokenGetsTheCorrectionFirst(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		s.in.SkipCheck = true // so that only its return can end the suspicion
		s.afterSettingsOf("worker-2", func(m *clustertest.Machine) { m.Broken = m.Settings.Sysctls["vm.swappiness"] == "1" })
		s.set("Hosts", "maxUnavailable: 3\nsysctls: {vm.swappiness: 1}")
		s.apply().exits(faults.CodeTimeout, "not Ready: worker-2")

		s.edit("vm.swappiness: 1", "vm.swappiness: 2")
		s.apply().exits(0).ran("worker-2: node configure", "worker-1: node configure")
		equal(s, "its mark", "", s.Nodes["worker-2"].Annotations[state.SuspectAnnotation])
	})
}

func TestRunThatBreaksNothingAnnotatesNoNode(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.apply().exits(0)
		equal(s, "calls of kubectl annotate", 0, s.callsWith("annotate", 0))
	})
}

func TestPassedCheckEndsTheSuspicionOfPods(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		worker := s.Machines["worker-1"]
		s.afterSettingsOf("worker-1", func(m *clustertest.Machine) { m.Breaks = check.DNS })
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.apply().exits(1, "no further node is changed")
		equal(s, "it is marked", true, worker.Disk[state.SuspectFile] != "")
		s.After, worker.Breaks = nil, ""
		s.apply().exits(0)
		equal(s, "its mark", "", worker.Disk[state.SuspectFile])
	})
}

func TestFailedSettingSaysThatPodsStillWork(t *testing.T) {
	withThreeWorkers(t, func(s *site) {
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node configure") && !strings.Contains(line, "--dry-run") {
				return errors.New("the setting was rolled back")
			}
			return nil
		}
		var warnings []string
		in := s.input()
		in.Access.Notify = func(e cluster.Event) {
			if e.Kind == workflow.Warning {
				warnings = append(warnings, e.Host+": "+e.Reason)
			}
		}
		s.saw(cluster.Apply(s.Context(), in)).exits(1, "the setting was rolled back")
		if !slices.Contains(warnings, "worker-1: the change has failed, but pods still work") {
			s.Errorf("got the warnings %q", warnings)
		}
	})
}
