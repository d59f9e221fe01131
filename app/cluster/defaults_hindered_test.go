package cluster_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// withoutTimers returns the hosts that work, and lack a timer that they should have.
func (s *site) withoutTimers(off ...string) (lacking []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Machines)) {
		m := s.Machines[name]
		hasData := m.Role == nodeinfo.ControlPlane || m.Role == nodeinfo.EtcdHost
		if slices.Contains(off, name) || !hasData && m.Role != nodeinfo.Worker {
			continue
		}
		if m.Disk[clustertest.RenewalTimer] != "timer" {
			lacking = append(lacking, name+" renewal")
		}
		if hasData && m.Disk[clustertest.SnapshotTimer] != "timer" {
			lacking = append(lacking, name+" snapshots")
		}
	}
	return lacking
}

func (s *site) chooseRenewal(choice string) {
	if !strings.Contains(s.file, "kind: HighAvailability\n") {
		s.file += "\n---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"
	}
	s.set("HighAvailability", "renewCertificates: "+choice)
}

func TestRecoveryGivesNewMachinesTheTimers(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for _, choice := range []string{"null", "true"} {
			t.Run(example+"/"+choice, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					s.chooseRenewal(choice)
					s.apply().exits(0)
					s.wipe(prefix + "2")
					s.wipe(prefix + "3")
					s.recover(cluster.Snapshot{}).exits(0)
					equal(s, "missing timers", nil, s.withoutTimers())
				})
			})
		}
	}
}

func TestRecoveriesBringTheTimersBack(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for name, situation := range situations {
			for _, choice := range []string{"null", "true"} {
				t.Run(example+"/"+name+"/"+choice, func(t *testing.T) {
					simulate(t, example, func(s *site) {
						s.chooseRenewal(choice)
						s.recover(situation(s, prefix)).exits(0)
						equal(s, "missing timers", nil, s.withoutTimers(s.in.Lost...))
					})
				})
			}
		}
	}
}

func TestRecoveryLeavesDisabledTimersOff(t *testing.T) {
	for example, prefix := range memberPrefixes {
		t.Run(example, func(t *testing.T) {
			simulate(t, example, func(s *site) {
				from := s.withOldSnapshot()
				stopped, declined := s.Machines[prefix+"1"], s.Machines[prefix+"2"]
				for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
					stopped.Disk["/etc/systemd/system/"+d.Timer] = clustertest.Stopped
					delete(declined.Disk, "/etc/systemd/system/"+d.Timer)
					declined.Disk[d.DeclinedFile()] = "declined"
				}
				stopped.Snapshots = nil
				declined.Snapshots = nil
				s.goBackTo(from).exits(0)
				s.apply().exits(0)
				want := []string{prefix + "1 renewal", prefix + "1 snapshots", prefix + "2 renewal", prefix + "2 snapshots"}
				equal(s, "missing timers", want, s.withoutTimers())
			})
		})
	}
}

func TestSilentHostChangesNoOutcomeOfDefaults(t *testing.T) {
	for example, hosts := range map[string]string{"stacked": "cp-3 worker-1", "external-etcd": "cp-3 etcd-3"} {
		for _, host := range strings.Fields(hosts) {
			t.Run(example+"/"+host, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					s.apply().exits(0)
					s.powerOff(host)
					want := s.apply().code
					for _, m := range s.Machines {
						delete(m.Disk, clustertest.RenewalTimer)
						delete(m.Disk, clustertest.SnapshotTimer)
						m.Snapshots = nil
					}
					s.apply().exits(want)
					s.status()
					s.powerOn(host)
					s.apply().exits(0)
					equal(s, "missing timers", nil, s.withoutTimers())
				})
			})
		}
	}
}

func TestStatusNamesAHostWithoutTheTimerOfTheFile(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.chooseRenewal("true")
		s.apply().exits(0)
		delete(s.Machines["etcd-2"].Disk, clustertest.RenewalTimer)
		s.Machines["cp-2"].Disk[clustertest.RenewalTimer] = clustertest.Stopped
		s.status().exits(0, "no timer renews the certificates of etcd-2", "no timer renews the certificates of cp-2")
		s.Machines["cp-2"].Disk[clustertest.RenewalTimer] = "timer"
		s.apply().exits(0)
		equal(s, "missing timers", nil, s.withoutTimers())
	})
}

func TestRecoveryGivesAForeignClusterNoDefaults(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.chooseRenewal("true")
		s.createWithoutSnapshots()
		s.IsForeign = true
		s.wipe("cp-2")
		s.wipe("cp-3")
		s.recover(cluster.Snapshot{}).exits(0)
		s.savesKeylessOn("")
	})
}

func TestTimerThatWillNotSurviveARebootIsNotEnabledAgain(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].Disk[clustertest.SnapshotTimer] = clustertest.Stopped // but it is still active
		s.set("Hosts", "metricsDir: /var/lib/metrics")
		s.apply().exits(0)
		equal(s, "missing timers", []string{"cp-2 snapshots"}, s.withoutTimers())
	})
}
