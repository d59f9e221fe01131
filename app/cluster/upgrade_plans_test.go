package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

func TestChangeOfVersionNeedsAKeyIfSnapshotsAreOff(t *testing.T) {
	for version, change := range map[string]string{"v1.37.2": "an upgrade", "v1.37.0": "a downgrade from v1.37.1 to v1.37.0"} {
		simulate(t, "stacked", func(s *site) {
			s.set("Hosts", "snapshots: {disabled: true}")
			s.apply().exits(0)
			s.edit("v1.37.1", version)
			s.apply().exits(faults.CodeUsage, change+" begins with a snapshot", "--recipient", "--no-snapshot").unchanged()
			s.edit("disabled: true", "disabled: true, recipients: ["+recipient+"]")
			s.in.AllowDowngrade = true
			s.apply().exits(0).ran("cp-1: etcd snapshot save --recipient="+recipient, "cp-1: upgrade apply "+version)
		})
	}
}

func TestUpgradeOfASQLClusterBeginsWithADump(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		s.createAt("v1.37.0")
		s.in.AllowOutage = true
		s.plan().exits(0, "hactl datastore dump --recipient age1example").lacks("etcd snapshot save")
	})
}

// createWithOlderEtcdHosts leaves a file that names the next patch release of etcd.
func (s *site) createWithOlderEtcdHosts() {
	s.set("Hosts", "software: {etcd: 3.7.2}")
	s.apply().exits(0)
	s.edit("3.7.2", "3.7.3")
}

func TestEtcdHostsAreUpgradedOnlyWhileAllAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(*site)
		code    faults.Code
		want    string
	}{
		"SilentHost": {func(s *site) { s.powerOff("etcd-3") }, faults.CodeFailed, "the upgrade of etcd has to wait"},
		"UnknownVersion": {
			func(s *site) { s.Machines["etcd-3"].MemberDown, s.Machines["etcd-3"].EtcdVersion = true, "" },
			faults.CodePreflight, "not all of its members answer",
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "external-etcd", func(s *site) {
				s.createWithOlderEtcdHosts()
				c.happens(s)
				s.apply().exits(c.code, c.want).neverRan("etcd upgrade")
			})
		})
	}
}

func TestUpgradeOfEtcdHostsSavesOneSnapshot(t *testing.T) {
	for noSnapshot, want := range map[bool]string{false: "", true: " --no-snapshot"} {
		simulate(t, "external-etcd", func(s *site) {
			s.createWithOlderEtcdHosts()
			s.in.NoSnapshot = noSnapshot
			s.apply().exits(0)
			equal(s, "commands", []string{
				"etcd-1: hactl etcd upgrade 3.7.3" + want,
				"etcd-2: hactl etcd upgrade 3.7.3 --no-snapshot",
				"etcd-3: hactl etcd upgrade 3.7.3 --no-snapshot",
			}, s.Changes)
		})
	}
}

func TestEtcdHostJoinsInTheRunThatUpgradesTheOthers(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createWithOlderEtcdHosts()
		s.add("etcd-4", "etcd")
		s.apply().exits(0)
		for name := range s.Members {
			equal(s, "etcd of "+name, "3.7.3", s.Machines[name].EtcdVersion)
		}
		equal(s, "members", "etcd-1 etcd-2 etcd-3 etcd-4", keys(s.Members))
	})
}

func TestUpgradeOfEtcdHostsEndsWithACheck(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createWithOlderEtcdHosts()
		s.apply().exits(0, "Checked on cp-1")
	})
}
