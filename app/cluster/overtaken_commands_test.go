package cluster_test

import (
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
)

// job is a command that takes many steps. Prepare makes the cluster for it.
type job struct {
	example string
	prepare func(*site) clusterCommand
}

var longJobs = map[string]job{
	"Create": {"stacked", func(s *site) clusterCommand {
		s.input()
		return s.applying
	}},
	"Reconfigure": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		s.setEventTTL("2h")
		return s.applying
	}},
	"Upgrade": {"external-etcd", func(s *site) clusterCommand {
		s.createAt("v1.36.5")
		return s.applying
	}},
	"Reboot": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		return func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) }
	}},
	"GoBack": {"stacked", func(s *site) clusterCommand {
		from := s.withOldSnapshot()
		s.in.AllowDataLoss = true
		return func(in cluster.Input) (result, error) { return cluster.Recover(s.Context(), in, from) }
	}},
	"Repair": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		s.spoilMember("cp-2")
		return func(in cluster.Input) (result, error) { return cluster.Repair(s.Context(), in, false) }
	}},
	"Renew": {"external-etcd", func(s *site) clusterCommand {
		s.apply().exits(0)
		return func(in cluster.Input) (result, error) { return cluster.Renew(s.Context(), in, "all") }
	}},
	"RotateCA": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		return func(in cluster.Input) (result, error) {
			return cluster.RotateCA(s.Context(), in, certs.RotateInput{Keys: []string{"all"}})
		}
	}},
	"Encrypt": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		c := cluster.EncryptionChange{Action: cluster.EnableEncryption}
		return func(in cluster.Input) (result, error) { return cluster.ChangeEncryption(s.Context(), in, c) }
	}},
	"Reset": {"external-etcd", func(s *site) clusterCommand {
		s.apply().exits(0)
		return func(in cluster.Input) (result, error) { return cluster.Reset(s.Context(), in) }
	}},
	"Adopt": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		s.editByHand("cp-1", "cp-2")
		return func(in cluster.Input) (result, error) {
			return cluster.Diff(s.Context(), in, cluster.DiffOptions{Adopt: true})
		}
	}},
	"Replace": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		s.markAbsent("cp-1")
		s.add("cp-4", "control-plane")
		s.input()
		return s.applying
	}},
	"RebootSingle": {"single", func(s *site) clusterCommand {
		s.add("worker-1", "worker")
		s.apply().exits(0)
		s.in.AllowOutage = true
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		return func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) }
	}},
	"RebootBalanced": {"stacked", func(s *site) clusterCommand {
		d := description{name: "production", version: "v1.37.1", endpoint: "10.0.0.100:6443"}
		d.add("lb", "load-balancer", "10.0.0.9", 2)
		d.add("cp", "control-plane", "10.0.0.1", 2)
		d.add("etcd", "etcd", "10.0.0.3", 3)
		s.file = d.String()
		s.apply().exits(0)
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		return func(in cluster.Input) (result, error) { return cluster.Reboot(s.Context(), in, o) }
	}},
	"LostQuorum": {"stacked", func(s *site) clusterCommand {
		s.apply().exits(0)
		s.powerOff("cp-2", "cp-3")
		s.in.Lost = []string{"cp-2", "cp-3"}
		return func(in cluster.Input) (result, error) { return cluster.Recover(s.Context(), in, cluster.Snapshot{}) }
	}},
}

// sleepAtEachChange lets each job fall asleep at each of its changes in turn.
func sleepAtEachChange(t *testing.T, then func(s *site, run *backgroundRun, command clusterCommand, keepsLinks bool)) {
	t.Setenv("USER", "alice")
	stride := 1
	if testing.Short() {
		stride = 7
	}
	for name, job := range longJobs {
		t.Run(name, func(t *testing.T) {
			for n, more := 1, true; more; n += stride {
				simulate(t, job.example, func(s *site) {
					command := job.prepare(s)
					run := s.asleepAt(nthChange(n), command)
					if more = run != nil; more {
						defer func() {
							if t.Failed() {
								t.Log("asleep at change", n)
							}
						}()
						then(s, run, command, n%2 == 0)
					}
					s.Calls = nil // other tests check these command lines
				})
			}
		})
	}
}

func TestRunThatWasOvertakenChangesNothing(t *testing.T) {
	sleepAtEachChange(t, func(s *site, run *backgroundRun, command clusterCommand, keepsLinks bool) {
		time.Sleep(10 * time.Minute)
		asColleague(func() outcome { return s.saw(command(s.input())) })
		if len(s.Changes) == 0 { // nothing was left for the colleague
			run.wake(keepsLinks)
			return
		}
		run.stopsAsOvertaken(keepsLinks)
	})
}

func TestRunGoesOnIfNobodyElseHasCome(t *testing.T) {
	sleepAtEachChange(t, func(s *site, run *backgroundRun, _ clusterCommand, keepsLinks bool) {
		run.wake(keepsLinks).exits(0)
	})
}
