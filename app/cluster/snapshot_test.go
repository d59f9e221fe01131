package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

const passphrase = "a long passphrase"

func (s *site) saveSnapshot(file string) outcome {
	return s.saw(cluster.SaveSnapshot(s.Context(), s.input(), cluster.SaveOptions{File: file, Passphrase: passphrase}))
}

func withPassphrase(file, passphrase string) cluster.Snapshot {
	return cluster.Snapshot{File: file, KeyFlag: "--passphrase-file", Key: []byte(passphrase + "\n")}
}

// hasLocally checks the names of the files in the operator's directory.
func (s *site) hasLocally(names string) {
	s.Helper()
	var found []string
	entries, _ := os.ReadDir(s.dir)
	for _, entry := range entries {
		found = append(found, entry.Name())
	}
	equal(s, "local files", names, strings.Join(found, " "))
}

func (s *site) nothingInTransit() {
	s.Helper()
	for _, m := range s.Machines {
		if files := keys(m.Disk); strings.Contains(files, "in-transit") {
			s.Errorf("%s keeps a snapshot: %s", m.Hostname, files)
		}
	}
}

func TestSavedSnapshotBringsBackTheCluster(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		file := filepath.Join(s.dir, "saved")
		s.Machines["cp-1"].Off, s.Machines["cp-2"].MemberDown = true, true
		s.saveSnapshot(file).exits(0, "It came from cp-3, and is whole")
		s.nothingInTransit()
		s.saveSnapshot(file).exits(2, "already exists").unchanged()

		s.saw(cluster.VerifySnapshot(s.Context(), s.input(), withPassphrase(file, passphrase))).exits(0, "would bring back the cluster")
		s.saw(cluster.VerifySnapshot(s.Context(), s.input(), withPassphrase(file, "another"))).exits(5, "does not open")
		s.nothingInTransit()

		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.wipe(name)
		}
		s.recover(withPassphrase(file, passphrase)).exits(0)
		equal(s, "members", "cp-1 cp-2 cp-3", keys(s.Members))
	})
}

func TestSnapshotThatBreaksOffLeavesNoFile(t *testing.T) {
	for name, spoil := range map[string]func(string) string{
		"cut off": func(content string) string { return content[:len(content)-1] },
		"empty":   func(string) string { return "" },
		"changed": func(content string) string { return "S" + content[1:] },
		"endless": func(content string) string { return strings.Repeat(content, 1000) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.Machines["cp-1"].Spoil = spoil
				s.saveSnapshot(filepath.Join(s.dir, "saved")).exits(1, "has not arrived")
				s.hasLocally("")
				s.nothingInTransit()
			})
		})
	}
}

func TestStoredSnapshotsAreListedAndFetched(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		fetch := func(name string) outcome {
			return s.saw(cluster.FetchSnapshot(s.Context(), s.input(), name, cluster.SaveOptions{Directory: s.dir}))
		}
		list := func() outcome { return s.saw(cluster.ListSnapshots(s.Context(), s.input())) }
		list().exits(0, "Found no snapshot")
		fetch(cluster.Latest).exits(2, "hactl cluster snapshot save")

		s.Machines["cp-1"].Disk[snapshot.Dir+"/cp-1-2026-01-01"] = clustertest.Archive("a")
		s.Machines["cp-3"].Disk[snapshot.Dir+"/cp-3-2026-01-02"] = clustertest.Archive("b")
		s.Machines["cp-2"].Disk[snapshot.Dir+"/\x1b[2J-2026-01-03"] = clustertest.Archive("c")
		list().exits(0, "cp-1-2026-01-01", "cp-3:"+snapshot.Dir).lacks("2026-01-03")
		fetch(cluster.Latest).exits(0, "came from cp-3")
		fetch("cp-1-2026-01-01").exits(0, "came from cp-1")
		s.hasLocally("cp-1-2026-01-01 cp-3-2026-01-02")

		s.Machines["cp-3"].Off = true
		list().exits(1, "cp-1-2026-01-01", "some snapshots may be missing")
	})
}

func TestSnapshotIsFetchedFromTheBucket(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.writeLocal("aws", "[default]\naws_access_key_id = id\naws_secret_access_key = key\n")
		s.set("Hosts", "snapshots: {recipients: "+recipient+", directory: s3://saved/lab, s3: {credentialsFile: aws}}")
		s.Bucket = map[string]string{"s3://saved/lab/cp-2-2026-01-01": clustertest.Archive("a")}
		s.saw(cluster.FetchSnapshot(s.Context(), s.input(), cluster.Latest, cluster.SaveOptions{Directory: s.dir})).exits(0)
		s.hasLocally("aws cp-2-2026-01-01")
		s.nothingInTransit()
	})
}

func TestSnapshotReplacesDamagedDataOnlyIfItOpens(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		file := filepath.Join(s.dir, "saved")
		s.saveSnapshot(file).exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.spoilMember(name)
		}
		s.recover(withPassphrase(file, "another")).exits(5, "does not open")
		s.neverRan("reset")
		s.neverRan("node stop")
		s.recover(withPassphrase(file, passphrase)).exits(0).ran("cp-3: node stop", "cp-1: reset", "cp-1: recover", "cp-3: reset", "cp-3: join")
	})
}
