package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// asleepAtTheQuestion starts a command whose machine falls asleep while it asks whether to run the plan.
func (s *site) asleepAtTheQuestion(command clusterCommand) *backgroundRun {
	asleep := make(chan struct{})
	run := s.inBackground(func(in cluster.Input) (result, error) {
		in.Confirm = func(ctx context.Context, _ *cluster.Result) error {
			in.Access.Dialer.(*clustertest.Operator).Sleep()
			close(asleep)
			_, _ = in.Access.Dialer.Dial(ctx, "no machine") // returns once the machine is awake
			return nil
		}
		return command(in)
	})
	<-asleep
	time.Sleep(10 * time.Minute)
	return run
}

// missFirstReading makes hosts miss the first question for their record of the last run.
func (s *site) missFirstReading(hosts ...string) {
	for _, name := range hosts {
		m := s.Machines[name]
		m.Hinder = func(exchange string) error {
			if !strings.Contains(exchange, state.LastRunFile) {
				return nil
			}
			m.Hinder = nil
			return remote.ErrSilent
		}
	}
}

func TestRunThatHasMissedTheRecordsIsStillOvertaken(t *testing.T) {
	t.Run("OnlyControlPlane", func(t *testing.T) {
		simulate(t, "single", func(s *site) {
			s.in.AllowOutage = true
			s.apply().exits(0)
			s.setEventTTL("2h")
			s.missFirstReading("cp-1")
			run := s.asleepAtTheQuestion(s.applying)
			s.setEventTTL("3h")
			asColleague(s.apply).exits(0)
			run.stopsAsOvertaken(false)
		})
	})
	t.Run("GoBack", func(t *testing.T) {
		simulate(t, "stacked", func(s *site) {
			goBack := longJobs["GoBack"].prepare(s)
			s.missFirstReading("cp-1", "cp-2", "cp-3", "worker-1")
			run := s.asleepAtTheQuestion(goBack)
			s.in.AllowDataLoss = false
			s.setEventTTL("3h")
			asColleague(s.apply).exits(0)
			run.stopsAsOvertaken(false)
		})
	})
}

// The run wakes up while its colleague works, so it takes the colleague's record for that of an earlier run.
func TestPlanFromTheMiddleOfAnotherRunDoesNotRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.setEventTTL("2h")
		var planned time.Time
		run := s.asleepAt(at("head .*last-run"), func(in cluster.Input) (result, error) {
			in.Confirm = func(context.Context, *cluster.Result) error {
				planned = time.Now()
				return nil
			}
			return s.applying(in)
		})
		var lastChange time.Time
		s.After = func(string) { lastChange = time.Now() }
		s.setEventTTL("3h")
		hasWoken := false
		s.Machines["cp-2"].Hinder = func(exchange string) error {
			if !hasWoken && strings.Contains(exchange, "node refresh") && !strings.Contains(exchange, "--dry-run") {
				hasWoken = true
				go run.operator.Wake(false)
			}
			return nil
		}
		asColleague(s.apply).exits(0)
		s.After = nil
		s.Changes = nil
		run.outcome()
		if planned.Before(lastChange) {
			s.unchanged()
		}
	})
}

// The first run's change arrives after the second one has made its plan, and before that one has recorded itself.
func TestLateChangeEndsAPlanFromBeforeIt(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		first := s.asleepAt(at("cp-1: .*node reboot"), func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) })
		s.setEventTTL("3h")
		second := s.input()
		second.Confirm = func(context.Context, *cluster.Result) error {
			first.operator.Wake(true)
			time.Sleep(5 * time.Minute)
			s.ran("cp-1: node reboot")
			s.Changes = nil
			return nil
		}
		seen := s.saw(s.applying(second))
		first.outcome()
		seen.exits(faults.CodeUnsafe, "overtaken")
	})
}

// The hosts of the previous release have no record that could be overwritten in place.
func TestRunIsOvertakenOnFullDisksWithoutRecords(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		for _, m := range s.Machines {
			delete(m.Disk, state.LastRunFile)
			m.DiskFull = m.Hostname != "worker-1"
		}
		s.in.SkipCheck = true
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		run := s.asleepAtTheQuestion(func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) })
		asColleague(func() outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "all")) }).exits(0)
		seen := run.wake(false)
		seen.neverRan("node reboot")
	})
}

func TestRebootGoesOnWithFullDisksWithoutRecords(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		delete(s.Machines["cp-1"].Disk, state.LastRunFile)
		s.Machines["cp-1"].DiskFull = true
		s.in.AllowOutage = true
		s.in.SkipCheck = true
		s.rebootAll().exits(0)
	})
}

func TestRunThatLosesItsLinkWhileItRecordsItselfStillReachesTheWorkers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		run := s.asleepAt(at("worker-1: .*node reboot"), func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) })
		s.in.SkipCheck = true
		colleague := s.input()
		colleague.Confirm = func(context.Context, *cluster.Result) error {
			back := time.Now().Add(5 * time.Second)
			for _, name := range planes {
				s.Machines[name].Hinder = func(exchange string) error {
					if time.Now().Before(back) {
						return remote.ErrSilent
					}
					return nil
				}
			}
			return nil
		}
		asColleague(func() outcome {
			return s.saw(cluster.ChangeEncryption(s.Context(), colleague, cluster.EncryptionChange{Action: cluster.EnableEncryption}))
		}).exits(0)
		run.stopsAsOvertaken(true)
	})
}

// Two of the three control planes of the file are not in the cluster yet, so no other run knows of them.
func TestNewControlPlanesCannotConfirmARun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		three := s.file
		s.edit("- {name: cp-2, address: 10.0.0.12, role: control-plane}\n", "")
		s.edit("- {name: cp-3, address: 10.0.0.13, role: control-plane}\n", "")
		s.in.AllowOutage = true
		s.apply().exits(0)
		one := s.file
		s.file = three
		s.input()
		run := s.asleepAt(at("cp-2: .*node prepare"), s.applying)
		s.file = one
		s.setEventTTL("3h")
		asColleague(s.apply).exits(0)
		s.Machines["cp-1"].LoginError = remote.ErrSilent
		run.wake(false)
		s.unchanged()
	})
}

// The laptop wakes up without a network. The same command would go back a second time.
func TestRunThatCannotFindOutAdvisesOnlyStatus(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		run := s.asleepAt(at("cp-3: .*node stop"), longJobs["GoBack"].prepare(s))
		s.in.AllowDataLoss = false
		asColleague(s.rollBack).exits(0)
		run.operator.Offline = true
		run.wake(false).exits(faults.CodeFailed, "cannot find out").lacks("same", "hactl cluster recover")
	})
}

// The hosts that the operator has given up still answer at first.
func TestRecoveryGoesOnIfItsLostHostsFallSilent(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.spoilMember("cp-2")
		s.spoilMember("cp-3")
		s.in.Lost = []string{"cp-2", "cp-3"}
		run := s.asleepAt(at("cp-1: .*recover.*--yes"), func(in cluster.Input) (result, error) {
			return cluster.Recover(s.Context(), in, cluster.Snapshot{})
		})
		s.powerOff("cp-2", "cp-3")
		run.wake(false).lacks("cannot find out")
	})
}
