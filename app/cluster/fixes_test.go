package cluster_test

import (
	"archive/zip"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// createFlawed makes a cluster of v1.37.0 whose file names no software, with containerd 2.4.3 and etcd 3.7.0.
func (s *site) createFlawed() {
	s.edit("v1.37.1", "v1.37.0")
	s.in.NoSnapshot = true
	s.apply().exits(0)
	for _, m := range s.Machines {
		if m.Software != nil {
			m.Software[nodeinfo.Containerd] = nodeinfo.Program{Version: "v2.4.3"}
		}
		if m.Role == nodeinfo.EtcdHost {
			m.EtcdVersion = "3.7.0"
		}
	}
	s.apply().exits(0).unchanged()
}

func (s *site) containerdOn(host string) string {
	return s.Machines[host].Software[nodeinfo.Containerd].Version
}

func TestUpgradeTakesFixes(t *testing.T) {
	for name, c := range map[string]struct {
		change           func(*site)
		containerd, etcd string
	}{
		"Default":     {func(*site) {}, "v2.4.4", "3.7.5"},
		"Offline":     {func(s *site) { s.Unpublished = []string{"v2.4.4", "3.7.5"} }, "v2.4.3", "3.7.0"},
		"Named":       {func(s *site) { s.set("Hosts", "software: {containerd: v2.4.3, etcd: 3.7.0}") }, "v2.4.3", "3.7.0"},
		"AnotherTool": {func(s *site) { s.IsForeign = true }, "v2.4.3", "3.7.0"},
		"Packaged": {func(s *site) {
			s.Machines["worker-1"].Software[nodeinfo.Containerd] = nodeinfo.Program{Version: "v2.4.3", Foreign: true}
		}, "v2.4.3", "3.7.5"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "external-etcd", func(s *site) {
				s.createFlawed()
				c.change(s)
				s.edit("v1.37.0", "v1.37.1")
				s.apply().exits(0)
				equal(s, "Kubernetes", "v1.37.1", s.Config.Version)
				equal(s, "containerd", c.containerd, s.containerdOn("worker-1"))
				equal(s, "etcd", c.etcd, s.Machines["etcd-3"].EtcdVersion)
				s.apply().exits(0).unchanged()
			})
		})
	}
}

func TestFixesLeaveASmallEtcdAlone(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file = regexp.MustCompile(`(?m)^.*name: etcd-[23].*\n`).ReplaceAllString(s.file, "")
		s.createFlawed()
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(0).neverRan("etcd upgrade")
	})
}

func TestSingleHostTakesFixes(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.createFlawed()
		s.edit("v1.37.0", "v1.37.1")
		s.in.AllowOutage = true
		s.apply().exits(0)
		equal(s, "containerd", "v2.4.4", s.containerdOn("cp-1"))
	})
}

func TestHarmfulFixIsRolledBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFlawed()
		s.HarmfulVersion = "v2.4.4"
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(faults.CodeFailed, "rolled back: worker-1").neverRan("cp-1: node update")
		equal(s, "containerd", "v2.4.3", s.containerdOn("worker-1"))
	})
}

func TestFailingFixReachesOneNode(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFlawed()
		s.FailingVersion = "v2.4.4"
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(0).neverRan("cp-1: node update")
		equal(s, "Kubernetes", "v1.37.1", s.Config.Version)
	})
}

func TestOfflineNodeHoldsNoFixBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFlawed()
		s.failOn("worker-1", "node update", faults.CodeFailed.Fault("cannot download it", nil))
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(0)
		equal(s, "containerd", "v2.4.4", s.containerdOn("cp-3"))
	})
}

// Only the first member saves a snapshot, and a release that has failed on one may stop the next.
func TestFailedFixOfEtcdReachesNoFurtherMember(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createFlawed()
		s.failOn("etcd-1", "etcd upgrade", faults.CodeFailed.Fault("cannot save a snapshot", nil))
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(0).neverRan("etcd-2: etcd upgrade")
		equal(s, "Kubernetes", "v1.37.1", s.Config.Version)
	})
}

func TestStatusNamesTheCure(t *testing.T) {
	const cure = "software: {containerd: v2.4.4}"
	simulate(t, "stacked", func(s *site) {
		s.createFlawed()
		s.Machines["cp-2"].Software[nodeinfo.Containerd] = nodeinfo.Program{Version: "v2.3.8"}
		text := s.saw(cluster.Status(s.Context(), s.input())).exits(0, "v2.4.3 on cp-1, cp-3, worker-1", "v2.3.8 on cp-2").text
		equal(s, "both lines name the release that takes no host back", 2, strings.Count(text, cure))
		s.set("Hosts", cure)
		s.apply().exits(0)
		equal(s, "advice", false, strings.Contains(s.saw(cluster.Status(s.Context(), s.input())).exits(0).text, "containerd"))
	})
}

// withEarlierDefaults returns a bundle like those from before the present defaults.
func withEarlierDefaults(t *testing.T, file string) string {
	return withReleases(t, file, strings.NewReplacer("2.3.9", "2.4.3", "v1.10.0", "v1.9.1", "2.4.4", "2.4.3",
		"flannel:v0.29.0", "flannel:v0.28.11", "3.7.5", "3.7.0"))
}

// withReleases returns a copy of a bundle whose releases have other names.
func withReleases(t *testing.T, file string, earlier *strings.Replacer) string {
	from, err := zip.OpenReader(file)
	noError(t, err)
	defer from.Close()
	var archive strings.Builder
	to := zip.NewWriter(&archive)
	for _, f := range from.File {
		r, err := f.Open()
		noError(t, err)
		content, err := io.ReadAll(r)
		noError(t, err)
		if f.Name == "bundle.json" {
			content = []byte(earlier.Replace(string(content)))
		}
		w, err := to.CreateHeader(&zip.FileHeader{Name: f.Name})
		noError(t, err)
		_, err = w.Write(content)
		noError(t, err)
	}
	noError(t, to.Close())
	noError(t, os.WriteFile(file+".earlier", []byte(archive.String()), 0o600))
	return file + ".earlier"
}

func TestBundlesServeBothDefaults(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{}, "")
	noError(t, err)
	for bundle, want := range map[string][]string{
		file:                         {"flannel:v0.28.11", "flannel:v0.29.0", "etcd:3.7.0-0", "etcd:3.7.5-0"},
		withEarlierDefaults(t, file): {"flannel:v0.28.11", "etcd:3.7.0-0"},
	} {
		simulate(t, "stacked", func(s *site) {
			var got []string
			s.Before = func(m *clustertest.Machine, line string) error {
				if m.Hostname == "cp-2" && strings.HasPrefix(line, "hactl node prepare") {
					got = regexp.MustCompile(`(flannel|etcd):[^"]+`).FindAllString(imageIndex(t, m), -1)
				}
				return nil
			}
			s.applyBundle(bundle).exits(0)
			equal(s, "images", want, got)
			s.applyBundle(bundle).exits(0).unchanged()
		})
	}
}

// presentDefaults matches the paths that a mirror lacks if it was filled for the earlier defaults.
const presentDefaults = `v2\.3\.9|v1\.10\.0|v0\.29\.0|3\.7\.5`

func TestBundleFromAnEarlierMirror(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{}, presentDefaults)
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		s.applyBundle(file).exits(0)
		equal(s, "containerd", "v2.4.3", s.containerdOn("worker-1"))
		s.applyBundle(file).exits(0).unchanged()
	})
}
