package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/defaults"
)

const timerLine = "it also applies signed changes of the configuration"

// createWithoutRenewal makes a cluster as a release did for which the timer was no default.
func (s *site) createWithoutRenewal() {
	s.apply().exits(0)
	for _, m := range s.Machines {
		delete(m.Disk, clustertest.RenewalTimer)
	}
}

func (s *site) status() outcome { return s.saw(cluster.Status(s.Context(), s.input())) }

func (s *site) renewsOn(want string) {
	s.Helper()
	var hosts []string
	for _, name := range strings.Fields("cp-1 cp-2 cp-3 etcd-1 etcd-2 etcd-3 worker-1") {
		if m := s.Machines[name]; m != nil && m.Disk[clustertest.RenewalTimer] == "timer" {
			hosts = append(hosts, name)
		}
	}
	equal(s, "the hosts that renew their certificates", want, strings.Join(hosts, " "))
}

func TestOlderClusterGetsTheRenewalTimer(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutRenewal()
		s.Machines["cp-2"].Disk[clustertest.RenewalTimer] = clustertest.Stopped
		s.Machines["cp-3"].Disk[defaults.Renewal.DeclinedFile()] = "declined"
		s.status().exits(0, "no timer renews the certificates of cp-1, worker-1")
		s.plan().exits(0, timerLine)
		s.apply().exits(0)
		s.renewsOn("cp-1 worker-1")
		s.apply().exits(0).unchanged()

		s.set("Hosts", "metricsDir: /var/lib/metrics")
		s.apply().exits(0)
		s.renewsOn("cp-1 worker-1")
	})
}

func TestEtcdHostsRenewByDefault(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		equal(s, "the timer of an etcd host", "timer", s.Machines["etcd-2"].Disk[clustertest.RenewalTimer])
		equal(s, "the key for the API server's certificate", "key", s.Machines["cp-2"].Disk[view.EtcdCAKey])
	})
}

func TestRenewalTimerThatCannotBeInstalledFailsNoRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input() // which installs the machines
		s.Machines["cp-2"].RefusesTimers = true
		s.apply().exits(0, "Done")
		s.renewsOn("cp-1 cp-3 worker-1")
		s.status().exits(1, "the renewal timer of cp-2 could not be installed")
		s.apply().exits(0, "is unfinished")
		s.Machines["cp-2"].RefusesTimers = false
		s.apply().exits(0)
		s.renewsOn("cp-1 cp-2 cp-3 worker-1")
		s.status().exits(0)
	})
}

func TestForeignClusterGetsAdvice(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutRenewal()
		s.IsForeign = true
		s.apply().exits(0).unchanged()
		s.status().exits(0, "set renewCertificates to true or false", "set secretsEncryption to true or false")
	})
}

func TestExternalCAGetsNoRenewalTimer(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutRenewal()
		s.Machines["cp-1"].HasExternalCA = true
		s.apply().exits(0).unchanged()
	})
}

func TestFileTurnsRenewalOffAndOn(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("HighAvailability", "renewCertificates: false")
		s.apply().exits(0)
		s.renewsOn("")
		s.apply().exits(0).unchanged()
		s.edit("renewCertificates: false", "")
		s.apply().exits(0)
		s.renewsOn("cp-1 cp-2 cp-3 worker-1")
	})
}
