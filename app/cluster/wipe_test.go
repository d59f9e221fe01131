package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const (
	leftSnapshot = "/var/lib/hactl/snapshots/left-20000101T000000Z.snapshot"
	leftKey      = "/var/lib/hactl/encryption-keys/1234-hactl-encryption-history.yaml"
	leftBackup   = "/etc/kubernetes/tmp/hactl-certs-20000101-000000/admin.conf"
)

// leaveWithSecrets creates the cluster, gives a host what time would, and marks it as absent.
func (s *site) leaveWithSecrets(name string) *clustertest.Machine {
	s.apply().exits(0)
	m := s.Machines[name]
	m.Disk[leftSnapshot] = clustertest.Archive("the snapshot")
	m.Disk[leftKey] = "a retired key"
	m.Disk[leftBackup] = "credentials"
	s.markAbsent(name)
	s.in.AllowOutage = true
	return m
}

// holders returns the names of the machines that have a file.
func (s *site) holders(file string) string {
	found := map[string]bool{}
	for name, m := range s.Machines {
		if m.Disk[file] != "" {
			found[name] = true
		}
	}
	return keys(found)
}

func (s *site) hasInherited(heir string) {
	s.Helper()
	equal(s, "the snapshot", clustertest.Archive("the snapshot"), s.Machines[heir].Disk[leftSnapshot])
	for file, want := range map[string]string{leftSnapshot: heir, leftKey: heir, leftBackup: "", state.RemovalFile: ""} {
		equal(s, "hosts with "+file, want, s.holders(file))
	}
}

var removals = []struct{ example, leaving, heir string }{
	{example: "stacked", leaving: "cp-3", heir: "cp-1"},
	{example: "external-etcd", leaving: "cp-3", heir: "cp-1"},
	{example: "external-etcd", leaving: "etcd-3", heir: "etcd-1"},
}

func TestRemovedHostHandsOverAndIsWiped(t *testing.T) {
	for _, c := range removals {
		simulate(t, c.example, func(s *site) {
			s.leaveWithSecrets(c.leaving)
			s.apply().exits(0, "Done.", c.heir+" has taken over snapshots in /var/lib/hactl/snapshots from "+c.leaving)
			s.hasInherited(c.heir)
			list := s.saw(cluster.ListSnapshots(s.Context(), s.input()))
			list.exits(0, "left-20000101T000000Z.snapshot", c.heir+":")
			s.apply().exits(0, "Nothing to do.")
		})
	}
}

func TestInterruptedWipeIsFinished(t *testing.T) {
	for _, c := range removals {
		points := []string{"hactl node wipe --begin", "rm -f", "mkdir", "cat -- ", "sync", "rm -f -- ", "hactl node wipe --etcd"}
		for _, point := range points {
			if point == "rm -f" && c.example == "stacked" {
				point = "hactl node remove"
			}
			simulate(t, c.example, func(s *site) {
				s.leaveWithSecrets(c.leaving)
				s.Before = func(_ *clustertest.Machine, line string) error {
					if strings.HasPrefix(line, point) {
						return errors.New("killed")
					}
					return nil
				}
				s.apply().exits(1)
				equal(s, point+": the snapshot is somewhere", true, s.holders(leftSnapshot) != "")
				equal(s, point+": hosts with the backup", c.leaving, s.holders(leftBackup))
				s.Before = nil
				s.apply().exits(0, "Done.")
				s.hasInherited(c.heir)
			})
		}
	}
}

func TestLastCopiesThatCannotMoveStay(t *testing.T) {
	for reason, hinder := range map[string]func(s *site, leaving, heir *clustertest.Machine){
		"has no room for it": func(_ *site, _, heir *clustertest.Machine) {
			heir.Lie = func(f *nodeinfo.Facts) { f.Room = 0 }
		},
		"has another file of that name": func(_ *site, _, heir *clustertest.Machine) { heir.Disk[leftSnapshot] = "other" },
		"sees the same directory": func(s *site, leaving, heir *clustertest.Machine) {
			heir.Disk[leftSnapshot] = leaving.Disk[leftSnapshot]
			leaving.Lie = func(f *nodeinfo.Facts) {
				for _, m := range s.Machines {
					for file := range m.Disk {
						if strings.Contains(file, "/snapshots/.") {
							f.Files = map[string]string{file: "its sum"}
						}
					}
				}
			}
		},
	} {
		simulate(t, "stacked", func(s *site) {
			leaving := s.leaveWithSecrets("cp-3")
			hinder(s, leaving, s.Machines["cp-1"])
			hinder(s, leaving, s.Machines["cp-2"])
			s.apply().exits(0, leftSnapshot+" stays on cp-3: cp-1 "+reason, "cp-3 keeps "+leftSnapshot)
			equal(s, "the snapshot", clustertest.Archive("the snapshot"), leaving.Disk[leftSnapshot])
			equal(s, "hosts with the backup", "", s.holders(leftBackup))
		})
	}
}

func TestDamagedTransferLosesNoSnapshot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.leaveWithSecrets("cp-3").Spoil = func(content string) string { return content + "x" }
		s.apply().exits(1, "damaged")
		equal(s, "hosts with the snapshot", "cp-3", s.holders(leftSnapshot))
		equal(s, "hosts with the key", "cp-3", s.holders(leftKey))
	})
}

func TestWipeWaitsForTheOthers(t *testing.T) {
	for reason, harm := range map[string]func(*clustertest.Machine){
		"silent":      func(m *clustertest.Machine) { m.Off = true },
		"member down": func(m *clustertest.Machine) { m.MemberDown = true },
	} {
		simulate(t, "external-etcd", func(s *site) {
			s.leaveWithSecrets("cp-3")
			s.failOn("cp-3", "node wipe --etcd", errors.New("killed"))
			s.apply().exits(1)
			s.Before = nil
			harm(s.Machines["etcd-2"])
			s.apply()
			equal(s, reason+": hosts with the backup", "cp-3", s.holders(leftBackup))
		})
	}
}

func TestOtherResetsWipeNothing(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.leaveWithSecrets("etcd-3")
		s.failOn("etcd-1", "etcd remove", errors.New("killed"))
		s.apply().exits(1)
		s.Before = nil
		s.saw(cluster.Reset(s.Context(), s.input())).exits(0, "etcd hosts keep their data in /var/lib/etcd-member.old")
		equal(s, "hosts with the backup", "etcd-3", s.holders(leftBackup))
		equal(s, "hosts with a record of their removal", "", s.holders(state.RemovalFile))
	})
	simulate(t, "stacked", func(s *site) {
		s.leaveWithSecrets("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.apply().exits(0, "the disk of cp-3 keeps the cluster's data and keys")
		s.neverRan("node wipe")
	})
}
