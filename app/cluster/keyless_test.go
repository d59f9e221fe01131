package cluster_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
)

const (
	keylessLine = "twice a day, not encrypted"
	noBackup    = "there is no backup"
)

// createWithoutSnapshots makes a cluster as a release did for which the timer was no default.
func (s *site) createWithoutSnapshots() {
	s.apply().exits(0)
	for _, m := range s.Machines {
		delete(m.Disk, clustertest.SnapshotTimer)
		m.Snapshots = nil
	}
}

func (s *site) savesKeylessOn(want string) {
	s.Helper()
	isKeyless := func(name string) bool { return slices.Contains(s.Machines[name].Snapshots, "--keyless") }
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Machines)), func(name string) bool { return !isKeyless(name) })
	equal(s, "the hosts that save keyless snapshots", want, strings.Join(hosts, " "))
}

func TestNewClusterSavesKeylessSnapshots(t *testing.T) {
	for example, hosts := range map[string]string{"stacked": "cp-1 cp-2 cp-3", "external-etcd": "cp-1 cp-2 cp-3 etcd-1 etcd-2 etcd-3"} {
		simulate(t, example, func(s *site) {
			s.apply().exits(0, "keep a copy elsewhere")
			s.savesKeylessOn(hosts)
			s.status().exits(0).lacks(noBackup)
			s.apply().exits(0).unchanged()
		})
	}
}

func TestOlderClusterGetsKeylessSnapshots(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutSnapshots()
		s.Machines["cp-2"].Disk[clustertest.SnapshotTimer] = clustertest.Stopped
		s.Machines["cp-3"].Disk[defaults.Snapshots.DeclinedFile()] = "declined"
		s.status().exits(0, noBackup, "to schedule them: hactl cluster apply")
		s.plan().exits(0, keylessLine)
		s.apply().exits(0)
		s.savesKeylessOn("cp-1")
		s.apply().exits(0).unchanged()

		s.set("Hosts", "metricsDir: /var/lib/metrics")
		s.apply().exits(0)
		s.savesKeylessOn("cp-1")
		equal(s, "whether the timer has metrics", true, slices.Contains(s.Machines["cp-1"].Snapshots, "--metrics-dir=/var/lib/metrics"))
	})
}

func TestChoicesKeepKeylessSnapshotsAway(t *testing.T) {
	for name, c := range map[string]struct {
		choose func(*site)
		advice string
	}{
		"Keep":     {func(s *site) { s.set("Hosts", "keep: [snapshots]") }, plan.NoSnapshots},
		"Foreign":  {func(s *site) { s.IsForeign = true }, plan.NoSnapshots},
		"Disabled": {func(s *site) { s.set("Hosts", "snapshots: {disabled: true}") }, ""},
		"OwnTimer": {func(s *site) {
			s.Machines["cp-2"].Disk[clustertest.SnapshotTimer] = "timer"
			s.Machines["cp-2"].Snapshots = []string{"--recipient=" + recipient}
		}, ""},
		"EncryptedDisks": {func(s *site) {
			for _, m := range s.Machines {
				m.Disks.EncryptedData = true
			}
		}, "from an encrypted disk to a plain one; set snapshots.recipients"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.createWithoutSnapshots()
				c.choose(s)
				s.apply().exits(0).unchanged()
				if c.advice == "" {
					s.status().exits(0).lacks(noBackup)
				} else {
					s.status().exits(0, noBackup, c.advice)
				}
			})
		})
	}
}

func TestDataOfEncryptedEtcdHostsStaysOnEncryptedDisks(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.input() // which installs the machines
		for _, name := range []string{"etcd-1", "etcd-2", "etcd-3", "cp-3"} {
			s.Machines[name].Disks.EncryptedData = true
			s.Machines[name].Disks.EncryptedSnapshots = name != "etcd-2"
		}
		s.apply().exits(0)
		s.savesKeylessOn("cp-3 etcd-1 etcd-3")
		s.apply().exits(0).unchanged()
	})
}

func TestFileChangesTheKindOfSnapshots(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("Hosts", "snapshots: {}")
		previous := "snapshots: {}"
		for _, c := range []struct{ field, keyless, flag string }{
			{"snapshots: {keep: 9}", "cp-1 cp-2 cp-3", "--every=12h0m0s"},
			{"snapshots: {recipients: [" + recipient + "]}", "", "--every=24h0m0s"},
			{"# as by default", "cp-1 cp-2 cp-3", "--keep=5"},
			{"snapshots: {disabled: true}", "", ""},
			{"# on again", "cp-1 cp-2 cp-3", "--keep=5"},
		} {
			s.edit(previous, c.field)
			previous = c.field
			s.apply().exits(0).lacks("unfinished")
			s.savesKeylessOn(c.keyless)
			flags := s.Machines["cp-2"].Snapshots
			equal(s, c.field+": whether the timer has "+c.flag, c.flag != "", slices.Contains(flags, c.flag))
			equal(s, c.field+": whether there is a timer", c.flag != "", len(flags) > 0)
			s.apply().exits(0).unchanged()
		}
	})
}

func TestJoinRespectsDisabledSnapshots(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("Hosts", "snapshots: {disabled: true}")
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.apply().exits(0)
		s.savesKeylessOn("")
	})
}

func TestSnapshotTimerThatCannotBeInstalledFailsNoRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input() // which installs the machines
		s.Machines["cp-1"].RefusesTimers = true
		s.apply().exits(0, "Done")
		s.savesKeylessOn("cp-2 cp-3")
		s.status().exits(1, "the snapshot timer of cp-1 could not be installed")
		s.Machines["cp-1"].RefusesTimers = false
		s.apply().exits(0)
		s.savesKeylessOn("cp-1 cp-2 cp-3")
	})
}

func TestSnapshotsWithoutRecipientsStayWithTheData(t *testing.T) {
	const server = "{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, " +
		"datastore: {type: postgres, endpoint: 'db.example.com:5432/k8s', user: k8s, passwordFile: /etc/password, caFile: /etc/ca.crt}}"
	for _, c := range []struct{ field, further, says string }{
		{"snapshots: {directory: /backup}", "", "is required for another directory"},
		{"snapshots: {keep: 3}", "---\n" + server, "from the database server"},
	} {
		simulate(t, "single", func(s *site) {
			s.set("Hosts", c.field)
			_, err := cluster.Load("cluster.yaml", t.TempDir(), []byte(s.file+c.further))
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: got %v, want %q", c.field, err, c.says)
			}
		})
	}
}

func TestUpgradeNeedsNoRecipient(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("v1.37.1", "v1.37.2")
		s.Machines["cp-1"].Disks.EncryptedData = true
		s.apply().exits(faults.CodeUsage, "from an encrypted disk to a plain one", "--recipient", "--no-snapshot").unchanged()
		s.Machines["cp-1"].Disks.EncryptedSnapshots = true
		s.apply().exits(0).ran("cp-1: etcd snapshot save --keyless", "cp-1: upgrade apply v1.37.2")
	})
}

func TestKeylessSnapshotsEndWhenEtcdLeavesTheFile(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		for _, n := range []string{"1", "2", "3"} {
			s.edit("- {name: etcd-"+n+", address: 10.0.0.3"+n+", role: etcd}\n", "")
		}
		e := s.Config.Etcd.External
		s.set("ClusterConfiguration", "etcd: {external: {endpoints: ["+strings.Join(e.Endpoints, ", ")+"], "+
			"caFile: "+e.CAFile+", certFile: "+e.CertFile+", keyFile: "+e.KeyFile+"}}")
		s.apply().exits(0)
		s.savesKeylessOn("etcd-1 etcd-2 etcd-3")
	})
}
