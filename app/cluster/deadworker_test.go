package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health/check"
)

func TestDeadWorkerThatIsAbsentBlocksNothing(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.createAt("v1.37.0")
		s.Machines["worker-1"].Off = true
		s.markAbsent("worker-1")
		s.apply().exits(1, "Everything else is done.")
	})
}

func TestWorkerThatHasPassedACheckIsNoSuspect(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.createAt("v1.37.0")
		s.edit("v1.37.1", "v1.37.0")
		time.Sleep(time.Hour)
		s.failOn("worker-1", "node reboot", errors.New("it cannot reboot now"))
		s.rebootAll().exits(1, "it cannot reboot now")
		s.Before, s.Nodes["worker-1"].Drained = nil, false
		s.apply().exits(0) // with a check that passes

		time.Sleep(90 * 24 * time.Hour)
		s.Machines["worker-1"].Off = true
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(1, "Everything else is done.")
	})
}

func TestHarmfulSettingIsRolledBackBesideADeadWorker(t *testing.T) {
	for name, isDead := range map[string]bool{"Alive": false, "Dead": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(3)
				s.apply().exits(0)
				s.Machines["worker-3"].Off = isDead
				s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
				s.apply()

				s.edit("value: 2h", "value: 3h")
				s.Before = func(*clustertest.Machine, string) error {
					s.Machines["cp-1"].Breaks = map[string]check.Kind{"3h": check.DNS}[s.Config.APIServer.ExtraArgs[0].Value]
					return nil
				}
				s.apply().exits(1, "rolled back")
			})
		})
	}
}

// A drain of hactl's own may be why a worker is gone, so it uses up maxUnavailable.
func TestDeadWorkerThatARunHasDrainedIsNotSpared(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.createAt("v1.37.0")
		s.Nodes["worker-1"].Drained = true
		s.Machines["worker-1"].Off = true
		s.apply().exits(faults.CodeUnsafe, "its drain would exceed maxUnavailable", "cordoned: worker-1").unchanged()
	})
}

func TestAbsentWorkerThatIsNotReadyLeaves(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.apply().exits(0)
		s.Machines["worker-1"].Broken = true
		s.Nodes["worker-1"].Cordoned = true
		s.markAbsent("worker-1")
		s.apply().exits(0).ran("cp-1: node remove worker-1")
	})
}
