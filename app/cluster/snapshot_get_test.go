package cluster_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

func TestObjectsAreReadOnAControlPlane(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		file := filepath.Join(s.dir, "saved")
		s.saveSnapshot(file).exits(0)
		for host, name := range map[string]string{"cp-2": "1999-01-01", "cp-3": "1999-01-02"} {
			s.Machines[host].Disk[snapshot.Dir+"/"+name] = clustertest.Archive(passphrase + "\n")
		}
		s.Machines["cp-1"].Off = true
		shop := cluster.Selection{Namespace: clustertest.SavedNamespace}
		for name, host := range map[string]string{file: "cp-2", "1999-01-02": "cp-3"} {
			r, err := cluster.GetObjects(s.Context(), s.input(), withPassphrase(name, passphrase), shop)
			if err != nil || r.Code() != 0 || r.Snapshot != name || !strings.HasPrefix(r.YAML, "# read on "+host) {
				s.Errorf("%s should be read on %s: %v", name, host, err)
			}
		}
		s.saw(cluster.GetObjects(s.Context(), s.input(), withPassphrase(file, "another"), shop)).exits(5, "does not open")
		s.saw(cluster.GetObjects(s.Context(), s.input(), withPassphrase(file, passphrase), cluster.Selection{Kinds: []string{"--all"}})).exits(2)

		r, err := cluster.GetObjects(s.Context(), s.input(), withPassphrase("1999-01-02", passphrase), cluster.Selection{Namespace: "other"})
		if err != nil || r.Code() != 1 {
			s.Fatalf("without a match: %+v, %v", r, err)
		}
		equal(s, "older snapshots", "1999-01-01", strings.Join(r.Older, " "))
		s.nothingInTransit()
	})
}
