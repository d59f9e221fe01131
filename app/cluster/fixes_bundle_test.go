package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestUpgradeFixesFlannel(t *testing.T) {
	const flawed, fixed = "v0.28.11", "v0.29.0"
	for name, c := range map[string]struct {
		change func(*site)
		want   string
	}{
		"Default":     {func(*site) {}, fixed},
		"Offline":     {func(s *site) { s.Unpublished = []string{fixed} }, flawed},
		"OneOffline":  {func(s *site) { s.failOn("cp-3", "config images pull", errInjected) }, flawed},
		"Named":       {func(s *site) { s.set("Hosts", "software: {flannel: v0.28.11}") }, flawed},
		"AnotherTool": {func(s *site) { s.IsForeign = true }, flawed},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.createFlawed()
				s.Flannel = flawed
				c.change(s)
				s.edit("v1.37.0", "v1.37.1")
				s.apply().exits(0)
				equal(s, "Kubernetes", "v1.37.1", s.Config.Version)
				equal(s, "flannel", c.want, s.Flannel)
				s.apply().exits(0).unchanged()
			})
		})
	}
}

func TestHarmfulFlannelIsRolledBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createFlawed()
		s.Flannel, s.HarmfulVersion = "v0.28.11", "v0.29.0"
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(faults.CodeFailed, "rolled back")
		equal(s, "flannel", "v0.28.11", s.Flannel)
	})
}

func TestUpgradeNamesAPinOfEtcdHosts(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.set("Hosts", "software: {etcd: 3.7.0}")
		s.createFlawed()
		s.edit("v1.37.0", "v1.37.1")
		s.plan().exits(0, "software.etcd keeps etcd at 3.7.0, behind 3.7.5")
	})
}

func TestUpgradeTakesTheFixesOfABundle(t *testing.T) {
	useEtcdHosts := func(s *site) { s.file = newSite(t, "external-etcd").file }
	file, err := makeBundle(t, cluster.BundleInput{From: "v1.37.0"}, "", useEtcdHosts)
	noError(t, err)
	earlier := withEarlierDefaults(t, file)
	upgrade := func(s *site, bundle string) outcome {
		s.createFlawed()
		s.Flannel = "v0.28.11"
		s.Machines["worker-1"].Software[nodeinfo.Runc] = nodeinfo.Program{Version: "v1.5.2"}
		s.edit("v1.37.0", "v1.37.1")
		const releases = "/var/lib/hactl/bundle/github.com/"
		s.Before = func(m *clustertest.Machine, line string) error {
			for command, file := range map[string]string{
				"containerd=v2.4.4":  "containerd/containerd/releases/download/v2.4.4/containerd-static-2.4.4-linux-amd64.tar.gz",
				"runc=v1.5.4":        "opencontainers/runc/releases/download/v1.5.4/runc.amd64",
				"etcd upgrade 3.7.5": "etcd-io/etcd/releases/download/v3.7.5/etcd-v3.7.5-linux-amd64.tar.gz",
			} {
				if strings.Contains(line, command) && m.Disk[releases+file] == "" {
					s.Errorf("%s lacks %s", m.Hostname, file)
				}
			}
			return nil
		}
		return s.applyBundle(bundle).exits(0)
	}
	versions := func(s *site) []string {
		runc := s.Machines["worker-1"].Software[nodeinfo.Runc].Version
		return []string{s.containerdOn("cp-2"), runc, s.Machines["etcd-3"].EtcdVersion, s.Flannel}
	}
	simulate(t, "external-etcd", func(s *site) {
		upgrade(s, file).neverRan("etcd-1: hactl node prepare")
		equal(s, "versions", []string{"v2.4.4", "v1.5.4", "3.7.5", "v0.29.0"}, versions(s))
		s.applyBundle(file).exits(0).unchanged()
		s.add("worker-9", "worker")
		s.applyBundle(file).exits(0)
		equal(s, "a new host's containerd", "v2.3.9", s.containerdOn("worker-9"))
	})
	simulate(t, "external-etcd", func(s *site) {
		upgrade(s, earlier)
		equal(s, "versions", []string{"v2.4.3", "v1.5.4", "3.7.0", "v0.28.11"}, versions(s))
	})
}

func TestRecoveryFromAnOlderBundle(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{}, "")
	noError(t, err)
	recoverWith := func(s *site, etcd string) outcome {
		s.apply().exits(0)
		s.wipe("cp-2")
		s.wipe("cp-3")
		in := s.input()
		older := strings.NewReplacer("flannel:v0.29.0", "flannel:v0.28.11", "etcd:3.7.5-0", etcd, "etcd:3.7.0-0", etcd)
		done, err := in.UseBundle(s.Context(), withReleases(t, file, older))
		noError(s, err)
		defer done()
		return s.saw(cluster.Recover(s.Context(), in, cluster.Snapshot{}))
	}
	simulate(t, "stacked", func(s *site) {
		recoverWith(s, "etcd:3.7.0-0").exits(0)
		equal(s, "flannel on hosts that are online", "v0.29.0", s.Flannel)
	})
	simulate(t, "stacked", func(s *site) {
		s.Unpublished = []string{"v0.29.0"}
		recoverWith(s, "etcd:3.7.3-0").exits(0)
		equal(s, "flannel on hosts that are offline", "v0.28.11", s.Flannel)
	})
	simulate(t, "stacked", func(s *site) {
		recoverWith(s, "etcd:3.6.18-0").exits(faults.CodePreflight, "the bundle lacks", "etcd:3.7").unchanged()
	})
}
