package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// backgroundRun is a command on another operator's machine.
type backgroundRun struct {
	site     *site
	operator *clustertest.Operator
	ended    chan struct{}
	result   result
	err      error
	// disks are those of the machines when it woke up.
	disks map[string]map[string]string
}

type clusterCommand func(cluster.Input) (result, error)

func (s *site) inBackground(command clusterCommand) *backgroundRun {
	in := s.input()
	run := &backgroundRun{site: s, operator: s.operator, ended: make(chan struct{})}
	go func() {
		defer close(run.ended)
		run.result, run.err = command(in)
	}()
	return run
}

func (run *backgroundRun) outcome() outcome {
	<-run.ended
	return run.site.saw(run.result, run.err)
}

func (run *backgroundRun) wake(keepsLinks bool) outcome {
	run.site.Changes = nil
	run.disks = map[string]map[string]string{}
	for name, m := range run.site.Machines {
		run.disks[name] = maps.Clone(m.Disk)
	}
	run.operator.Wake(keepsLinks)
	return run.outcome()
}

// hasChanged reports whether the run has changed anything since it woke up, be it only a record.
func (run *backgroundRun) hasChanged() bool {
	for name, m := range run.site.Machines {
		if !maps.Equal(run.disks[name], m.Disk) {
			return true
		}
	}
	return len(run.site.Changes) > 0
}

// asleepAt starts a command whose machine falls asleep just before it sends the first exchange that is due. It returns
// once the lock has lapsed, or nil if the command has ended first.
func (s *site) asleepAt(isDue func(exchange string) bool, command clusterCommand) *backgroundRun {
	asleep := make(chan struct{})
	hasSlept := false
	for _, m := range s.Machines {
		m.Hinder = func(exchange string) error {
			if !hasSlept && isDue(m.Hostname+": "+exchange) {
				hasSlept = true
				s.operator.Sleep()
				close(asleep)
			}
			return nil
		}
	}
	run := s.inBackground(command)
	select {
	case <-run.ended:
		run.outcome().exits(0)
		return nil
	case <-asleep:
		time.Sleep(time.Minute + 10*time.Second)
		return run
	}
}

func at(pattern string) func(string) bool { return regexp.MustCompile(pattern).MatchString }

func nthChange(n int) func(string) bool {
	return func(exchange string) bool {
		_, exchange, _ = strings.Cut(exchange, ": ")
		if onlyAsks.MatchString(exchange) || strings.Contains(exchange, "--dry-run") || strings.Contains(exchange, "upgrade plan") {
			return false
		}
		n--
		return n == 0
	}
}

func (s *site) applying(in cluster.Input) (result, error) { return cluster.Apply(s.Context(), in) }

// asColleague returns the outcome of a command of the user bob.
func asColleague(command func() outcome) outcome {
	defer os.Setenv("USER", os.Getenv("USER"))
	_ = os.Setenv("USER", "bob")
	return command()
}

// stopsAsOvertaken wakes a run up, and requires that it changes nothing and says why.
func (run *backgroundRun) stopsAsOvertaken(keepsLinks bool) {
	s := run.site
	s.Helper()
	seen := run.wake(keepsLinks).exits(faults.CodeUnsafe, "this run was overtaken by bob@", " on 2000-01-01 ")
	seen.unchanged()
	equal(s, "it has changed a file", false, run.hasChanged())
	equal(s, "its advice", []string{"hactl cluster status"}, regexp.MustCompile(`hactl .*|--\w.*`).FindAllString(seen.text, -1))
}

func (s *site) setEventTTL(value string) {
	s.file = regexp.MustCompile(`apiServer: \{extraArgs.*\n`).ReplaceAllString(s.file, "")
	s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: "+value+"}]}")
}

func TestOldRunUndoesNoNewerSetting(t *testing.T) {
	for name, damage := range map[string]func(*site){
		"Intact": func(*site) {},
		"FullDisks": func(s *site) {
			for _, m := range s.Machines {
				m.DiskFull = true
			}
		},
		"OneControlPlaneOff": func(s *site) { s.powerOff("cp-1") },
		"OneRecordDamaged":   func(s *site) { s.Machines["cp-2"].Disk[state.LastRunFile] = "\x00" },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				run := s.asleepAt(at("cp-2: .*node refresh"), longJobs["Reconfigure"].prepare(s))
				s.setEventTTL("3h")
				asColleague(s.apply).exits(0)
				damage(s)
				run.stopsAsOvertaken(false)
			})
		})
	}
}

func TestRollbackOvertakesGoingBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		run := s.asleepAt(at("cp-3: .*node stop"), longJobs["GoBack"].prepare(s))
		s.in.AllowDataLoss = false
		s.in.Rollback = true
		asColleague(func() outcome { return s.recover(cluster.Snapshot{}) }).exits(0)
		run.stopsAsOvertaken(false)
		s.allHave(planes, "new")
	})
}

func TestRunThatChangesNothingOvertakesNobody(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		unchanged := s.file
		s.add("worker-2", "worker")
		s.input()
		run := s.asleepAt(at("put .*hactl-cluster.json"), s.applying)
		s.file = unchanged
		s.apply().exits(0).unchanged()
		s.repair().exits(0).unchanged()
		run.wake(false).exits(0).ran("worker-2: join")
	})
}

func TestRunWaitsForAColleagueWhoOnlyLooks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		run := s.asleepAt(at("cp-2: .*node refresh"), longJobs["Reconfigure"].prepare(s))
		colleague := s.input()
		colleague.Confirm = func(context.Context, *cluster.Result) error {
			run.operator.Wake(false)
			time.Sleep(5 * time.Minute)
			s.unchanged()
			return errInjected
		}
		s.saw(s.applying(colleague)).exits(faults.CodeFailed)
		run.outcome().exits(0)
	})
}

// Both runs have the same record of the first one before their eyes, unless that one renews it.
func TestRunThatGoesOnOvertakesAPlanFromMeanwhile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		var first *backgroundRun
		asColleague(func() outcome {
			first = s.asleepAt(at("cp-2: .*node refresh"), longJobs["Reconfigure"].prepare(s))
			return outcome{}
		})
		s.setEventTTL("3h")
		second := s.asleepAt(at("put .*hactl-cluster.json|check start"), s.applying)
		first.wake(false).exits(0)
		second.stopsAsOvertaken(false)
	})
}

func TestRunThatCannotFindOutChangesNothing(t *testing.T) {
	for name, hide := range map[string]func(*site, string){
		"Silent":  func(s *site, host string) { s.powerOff(host) },
		"Damaged": func(s *site, host string) { s.Machines[host].Disk[state.LastRunFile] = "{" },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				run := s.asleepAt(at("cp-3: .*node refresh"), longJobs["Reconfigure"].prepare(s))
				hide(s, "cp-1")
				hide(s, "cp-2")
				run.wake(false).exits(faults.CodeFailed, "cannot find out whether another run", "hactl cluster status")
				equal(s, "it has changed something", false, run.hasChanged())
			})
		})
	}
}

func TestNoRecordBlocksANewRun(t *testing.T) {
	records := []string{"", "\x00\xff", `{"run":`, `{"run":"LATER","gaps":99,"operator":"eve","time":"2999-01-01T00:00:00Z"}`}
	for i, record := range records {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			for _, m := range s.Machines {
				m.Disk[state.LastRunFile] = record
			}
			s.setEventTTL(fmt.Sprint(i+2, "h"))
			s.apply().exits(0)
			for name, m := range s.Machines {
				equal(s, name+" has recorded the run", true, strings.Contains(m.Disk[state.LastRunFile], `"time":"2000-`))
			}
		})
	}
}

func TestWorkerStopsOnlyItsOwnPartOfARecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node stop") {
				s.Machines["worker-1"].Disk[state.LastRunFile] = `{"run":"OTHER","operator":"eve"}`
			}
			return nil
		}
		s.goBackTo(from).exits(faults.CodeFailed, "worker-1", "overtaken there by eve")
		s.allHave(planes, "old")
	})
}

func TestRunGoesOnAfterItHasRebootedTheOnlyControlPlane(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.add("worker-1", "worker")
		s.apply().exits(0)
		s.in.AllowOutage = true
		s.reboot(cluster.RebootOptions{BootedBefore: time.Now()}).exits(0)
		equal(s, "boots", []int{1, 1}, []int{s.Machines["cp-1"].Boots, s.Machines["worker-1"].Boots})
	})
}

func TestStopByHandRevivesNoRecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.killedBefore("node stop", func() outcome { return s.goBackTo(from) })
		time.Sleep(30 * 24 * time.Hour)
		s.Machines["cp-2"].ResumePending = true // hactl node stop
		s.diagnose().exits(1, "not resumed").lacks("--allow-data-loss")
	})
}
