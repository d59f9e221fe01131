package cluster_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

// records are what hactl cluster apply has stored for the cluster.yaml beside them.
type records struct {
	Marks string `json:"marks"`
	// Snapshots is the content of snapshotsRecord.
	Snapshots string `json:"snapshots"`
	// ChartID is a label of the release.
	ChartID string `json:"chartID"`
	// Objects have the annotation hactl.io/applied of each object of a manifest.
	Objects map[string]clustertest.Object `json:"objects,omitempty"`
	// File is the content of fileRecord.
	File string `json:"file,omitempty"`
}

const (
	snapshotsRecord = "/var/lib/hactl/snapshots-from-file"
	fileRecord      = "/var/lib/kubelet/hactl-cluster.json"
)

// applyWithoutCharts creates the cluster of a release's file. The charts come last in it.
func (s *site) applyWithoutCharts(dir string) {
	file, err := os.ReadFile(filepath.Join(dir, "cluster.yaml"))
	noError(s, err)
	s.dir = dir
	s.file, _, _ = strings.Cut(string(file), "\ncharts:")
	s.apply().exits(0)
	s.file = string(file)
}

// A record that today's hactl read differently would make it upgrade a chart, or set labels again.
func TestReleasedRecords(t *testing.T) {
	if *recordBundle != "" {
		simulate(t, "single", func(s *site) {
			dir := filepath.Join("testdata/released", *recordBundle)
			s.applyWithoutCharts(dir)
			disk := s.Machines["cp-1"].Disk
			stored := records{s.LabelRecord, disk[snapshotsRecord], s.input().Spec.Charts[0].ID(), s.Objects, disk[fileRecord]}
			data, err := json.MarshalIndent(stored, "", " ")
			noError(t, err)
			noError(t, os.WriteFile(filepath.Join(dir, "records.json"), append(data, '\n'), 0o644))
		})
	}
	files, err := filepath.Glob("testdata/released/*/records.json")
	if len(files) == 0 {
		t.Fatalf("no release has records: %v", err)
	}
	for _, file := range files {
		simulate(t, "single", func(s *site) {
			var stored records
			data, err := os.ReadFile(file)
			noError(t, err)
			noError(t, json.Unmarshal(data, &stored))
			s.applyWithoutCharts(filepath.Dir(file))
			s.LabelRecord, s.Machines["cp-1"].Disk[snapshotsRecord] = stored.Marks, stored.Snapshots
			maps.Copy(s.Objects, stored.Objects)
			s.Releases["monitoring/metrics"] = map[string]string{
				"name": "metrics", "owner": "helm", "status": "deployed", "version": "1",
				"hactl.io/revision": "1", "hactl.io/id": stored.ChartID,
			}
			s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "Nothing to do.")
			equal(t, "a setting of the worker", "262144", s.Machines["worker-1"].Settings.Sysctls["vm.max_map_count"])
			if stored.File == "" {
				return
			}
			s.Machines["cp-1"].Disk[fileRecord] = stored.File
			s.saw(cluster.Import(s.Context(), s.input().Access, "10.0.0.11", cluster.SSHOptions{})).
				exits(0, `vm.max_map_count: "262144"`, "nfs-common", "db/pg", "tier: gold")
			if len(s.input().Spec.DrainChecks) > 0 {
				imported, err := cluster.Import(s.Context(), s.input().Access, "10.0.0.11", cluster.SSHOptions{})
				noError(t, err)
				equal(t, "the selector of a file", true, strings.Contains(imported.Config, "selector: tier=gold"))
				equal(t, "a warning of the drain check", true, strings.Contains(strings.Join(imported.Warnings, "\n"), ": store"))
			}
		})
	}
}

func TestReleasedMoveContinues(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Disk["/etc/kubernetes/manifests/.etcd-moved-out.yaml"] = "the member's manifest"
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "hactl etcd move out")
	})
}

// Commit 675be85 leaves this mark when the drain checks have not passed after the last drain.
func TestReleasedDrainChecksAreStillDue(t *testing.T) {
	withStore(t, func(st *store) {
		st.Machines["worker-5"].Disk["/var/lib/kubelet/hactl-drain-checks-due"] = "The drain checks have yet to pass after this node's drain.\n"
		st.showPlan().exits(0, "await the drain checks store")
	})
}
