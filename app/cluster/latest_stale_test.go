package cluster_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// storeStale has a host's timer save data that its member still has: an earlier snapshot, with the present time.
func (s *site) storeStale(host, name, earlier string, hasQuorum bool) {
	s.Helper()
	time.Sleep(time.Hour)
	line, rest, _ := strings.Cut(earlier, "\n")
	var head snapshot.Head
	if err := json.Unmarshal([]byte(line), &head); err != nil {
		s.Fatal(err)
	}
	head.Time = time.Now().UTC()
	head.WithoutQuorum = !hasQuorum
	encoded, err := json.Marshal(head)
	if err != nil {
		s.Fatal(err)
	}
	trailer := len(clustertest.Sum(rest) + "\n")
	content := string(encoded) + "\n" + rest[:len(rest)-trailer]
	s.Machines[host].Disk[snapshot.Dir+"/"+name] = content + clustertest.Sum(content) + "\n"
}

// The timers of lost hosts catch up when those boot, and save the etcd that the recovery has replaced.
func TestLatestIsNotFromHostsThatReturnedAfterARecovery(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Data = "before"
		replaced := s.PlainSnapshot()
		s.recoverOnThird()
		s.storePlain("cp-3", "recovered")

		s.powerOn("cp-1", "cp-2")
		s.storeStale("cp-1", "returned", replaced, true)
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.recover(cluster.Snapshot{}).exits(0)
		s.allHave(planes, "before since")

		s.in.Lost = nil
		s.in.AllowDataLoss = true
		s.recover(latest).exits(0, "the data comes from recovered")
		s.allHave(planes, "before since")
	})
}

// A member without a quorum still gives its database, and without the API its timer saves one in each period.
func TestLatestIsNotFromAMemberThatWasCutOff(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Data = "monday"
		behind := s.PlainSnapshot()
		s.Write("cp-1", " to friday")
		s.storePlain("cp-1", "majority")
		s.storeStale("cp-3", "cut-off", behind, false)

		s.in.AllowDataLoss = true
		s.recover(latest).exits(0, "the data comes from majority")
		s.allHave(planes, "monday to friday")
	})
}

// The later writes that made it look stale are given up.
func TestLatestIsARestoredSnapshotThatLackedAQuorum(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Data = "monday"
		s.storePlain("cp-1", "first")
		s.Write("cp-1", " tuesday")
		s.storeStale("cp-3", "second", s.PlainSnapshot(), false)
		s.Write("cp-1", " mistake")
		s.storePlain("cp-1", "third")

		s.in.AllowDataLoss = true
		s.recover(cluster.Snapshot{File: "second"}).exits(0)
		s.recover(latest).exits(0, "the data comes from second")
	})
}

// The hosts still have the records of a destroyed cluster, in which the ID of the new etcd was replaced.
func TestLatestIsOfTheClusterThatWasCreatedAgain(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		withFirstID := s.PlainSnapshot()
		s.recoverOnThird()
		s.storePlain("cp-3", "destroyed")
		s.storeStale("cp-3", "new", withFirstID, true)
		s.Machines["cp-3"].Etcd.ClusterID = ""

		s.fetch(cluster.Latest, cluster.SaveOptions{Plain: true}).exits(0, "/new")
	})
}
