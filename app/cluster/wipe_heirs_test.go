package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

func TestWipeMovesTheKeyInUseUnlessAnHeirHasIt(t *testing.T) {
	const inUse, saved = "/etc/kubernetes/pki/hactl-encryption.yaml", "/var/lib/hactl/encryption-keys/1234-hactl-encryption.yaml"
	for ofHeir, holders := range map[string]string{"the key": "", "another key": "cp-1"} {
		simulate(t, "stacked", func(s *site) {
			s.leaveWithSecrets("cp-3").Disk[saved] = "the key"
			s.Machines["cp-2"].Disk[inUse] = ofHeir
			s.apply().exits(0, "Done.")
			equal(s, "hosts with the saved key, if cp-2 has "+ofHeir, holders, s.holders(saved))
		})
	}
}

func TestWipeTriesTheNextHeir(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.leaveWithSecrets("cp-3")
		s.Before = func(m *clustertest.Machine, line string) error {
			if m.Hostname == "cp-1" && strings.HasPrefix(line, "mkdir -p -m 700") {
				return errors.New("no space left on device")
			}
			return nil
		}
		s.apply().exits(0, "Done.")
		s.hasInherited("cp-2")
	})
}

func TestWipeTakesNothingToAPlainDisk(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		const sealed = "/var/lib/hactl/snapshots/sealed.snapshot"
		leaving := s.leaveWithSecrets("cp-3")
		leaving.Disk[sealed] = s.SnapshotWithHead("key")
		leaving.Disks = nodeinfo.Disks{EncryptedData: true, EncryptedSnapshots: true}
		s.Machines["cp-1"].Disks = nodeinfo.Disks{EncryptedData: true}
		s.Machines["cp-2"].Disks = leaving.Disks
		s.apply().exits(0, "Done.")
		s.hasInherited("cp-2")
		equal(s, "hosts with the encrypted snapshot", "cp-1", s.holders(sealed))
	})
}

// The timer of an heir deletes the keyless snapshots that exceed their share of its disk.
func TestWipeSpreadsKeylessSnapshots(t *testing.T) {
	for fitting, warns := range map[int]bool{2: false, 1: true} {
		simulate(t, "stacked", func(s *site) {
			leaving := s.leaveWithSecrets("cp-3")
			content := clustertest.ArchiveWithHead(snapshot.Head{Format: 1, Keyless: true})
			for day := range 4 {
				leaving.Disk[fmt.Sprintf("%s/cp-3-2000010%dT000000Z.snapshot", snapshot.Dir, day+1)] = content
			}
			count := func(m *clustertest.Machine) (n int) {
				for _, other := range m.Disk {
					if other == content {
						n++
					}
				}
				return n
			}
			heirs := []*clustertest.Machine{s.Machines["cp-1"], s.Machines["cp-2"]}
			for _, m := range heirs {
				m.Lie = func(f *nodeinfo.Facts) { f.KeylessRoom = int64((fitting - count(m)) * len(content)) }
			}
			if warns {
				s.apply().exits(0, "cp-1 will delete its oldest keyless snapshots")
			} else {
				s.apply().exits(0)
			}
			for _, m := range heirs {
				equal(s, "keyless snapshots on "+m.Hostname, 2, count(m))
			}
		})
	}
}

func TestWipeIsNotImpliedAfterAnotherReset(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.leaveWithSecrets("cp-3")
		s.failOn("cp-1", "node remove", errors.New("killed"))
		s.apply().exits(1)
		s.Before = nil
		delete(s.Machines["cp-3"].Disk, "/var/lib/hactl/removal.json") // as after reset --force, or the previous release
		s.apply().exits(0, "cp-3 may keep the cluster's data and keys")
	})
}

func TestLatestIsNotFromAWrongClock(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		for name, age := range map[string]time.Duration{"right": 0, "wrong": -365 * 24 * time.Hour} {
			head := snapshot.Head{Format: 1, Encrypted: true, KubernetesVersion: "v1.37.1", Time: time.Now().Add(time.Second - age)}
			s.Machines["cp-2"].Disk[snapshot.Dir+"/"+name+".snapshot"] = clustertest.ArchiveWithHead(head)
		}
		s.saw(cluster.FetchSnapshot(s.Context(), s.input(), cluster.Latest, cluster.SaveOptions{Directory: s.TempDir()})).
			exits(0, "right.snapshot")
	})
}
