package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/fleet"
)

// interruptRebootOf ends a run as soon as it has sent a host down.
func (s *site) interruptRebootOf(name string, o cluster.RebootOptions) {
	ctx, interrupt := context.WithCancel(s.Context())
	defer interrupt()
	s.Before = func(m *clustertest.Machine, line string) error {
		if m.Hostname == name && strings.HasPrefix(line, "hactl node reboot") {
			interrupt()
		}
		return nil
	}
	s.saw(cluster.Reboot(ctx, s.input(), o)).exits(130)
	s.Before = nil
}

func TestContinuedRebootWaitsForTheHostThatBoots(t *testing.T) {
	// The command is repeated before the host goes down, while it is being read, and while it is down.
	pauses := []time.Duration{0, 1990 * time.Millisecond, 10 * time.Second}
	for _, name := range []string{"etcd-1", "lb-1", "cp-1", "worker-1"} {
		for _, pause := range pauses {
			t.Run(name+"/"+pause.String(), func(t *testing.T) {
				simulate(t, "external-etcd", func(s *site) {
					s.apply().exits(0)
					o := cluster.RebootOptions{BootedBefore: time.Now(), Continued: true}
					s.interruptRebootOf(name, o)
					time.Sleep(pause)
					s.reboot(o).exits(0).ran(name + ": node resume")
					for name, m := range s.Machines {
						equal(s, "boots of "+name, 1, m.Boots)
						equal(s, "down at once", 1, s.MostDown[m.Role])
					}
				})
			})
		}
	}
}

func TestContinuedRebootGivesUpOnAHostThatStaysOff(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].Off = true
		began := time.Now()
		s.reboot(cluster.RebootOptions{BootedBefore: began}).exits(1, "the reboot has to wait").unchanged()
		equal(s, "minutes of a first run", 0, int(time.Since(began).Minutes()))
		s.reboot(cluster.RebootOptions{BootedBefore: began, Continued: true}).exits(1, "the reboot has to wait").unchanged()
		equal(s, "wait of a continued run", fleet.BootTimeout, time.Since(began).Truncate(time.Minute))
	})
}

func TestContinuedRebootDoesNotWaitForAWorkerThatItHasNotDrained(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.set("Hosts", "maxUnavailable: 2")
		s.apply().exits(0)
		s.Machines["worker-2"].Off = true
		began := time.Now()
		s.reboot(cluster.RebootOptions{BootedBefore: began, Continued: true}).
			exits(1, "worker-2 does not answer").ran("worker-1: node reboot")
		equal(s, "it has waited", false, time.Since(began) >= fleet.BootTimeout)
	})
}
