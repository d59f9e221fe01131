package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
)

func TestHostWithAFullDiskIsRemoved(t *testing.T) {
	for _, c := range removals {
		simulate(t, c.example, func(s *site) {
			s.leaveWithSecrets(c.leaving).DiskFull = true
			s.Before = func(m *clustertest.Machine, line string) error {
				if m.DiskFull && strings.HasPrefix(line, "hactl ") && strings.Contains(line, " disable") {
					return errors.New("no space left for the record that the timer is off")
				}
				return nil
			}
			s.apply().exits(0, "its removal is not recorded", c.leaving+" keeps "+leftBackup, c.leaving+" keeps "+leftSnapshot)
			equal(s, "whether "+c.leaving+" is a member", false, s.Members[c.leaving])
			s.apply().exits(0, "Nothing to do.")
		})
	}
}

func TestHeirsWithFullDisksFailNoRemoval(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.leaveWithSecrets("cp-3")
		s.Machines["cp-1"].DiskFull = true
		s.Machines["cp-2"].DiskFull = true
		s.apply().exits(0, leftKey+" stays on cp-3: cp-1 has no room for it")
		equal(s, "hosts with the key", "cp-3", s.holders(leftKey))
		equal(s, "hosts with the backup", "", s.holders(leftBackup))
	})
}

func TestSnapshotsOfAHandMadeTimerMoveToItsLike(t *testing.T) {
	const saved = "/backup/cp-3-20000101T000000Z.snapshot"
	for dir, holder := range map[string]string{"/backup": "cp-2", "/other": "cp-3"} {
		simulate(t, "stacked", func(s *site) {
			leaving := s.leaveWithSecrets("cp-3")
			leaving.Disk[saved] = clustertest.Archive("the snapshot")
			leaving.Snapshots = []string{"--directory=/backup", "--plain"}
			s.Machines["cp-2"].Snapshots = []string{"--directory=" + dir, "--plain"}
			s.apply().exits(0, "/backup")
			equal(s, "hosts with the snapshot, if cp-2 saves to "+dir, holder, s.holders(saved))
		})
	}
}
