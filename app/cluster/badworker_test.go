package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) kubeletsOf(version string) (count int) {
	for _, m := range s.Machines {
		if m.Kubelet.Running == version {
			count++
		}
	}
	return count
}

func TestBadWorkersAreLeftForALaterRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(4)
		s.createAt("v1.37.0")
		s.Machines["worker-1"].Broken, s.Machines["worker-2"].Off = true, true
		s.damage("worker-1", nodeinfo.Damage{Kind: nodeinfo.KindService, Thing: "containerd.service", Condition: nodeinfo.Failing})
		s.Nodes["worker-2"].Cordoned = true // by the operator
		s.apply().exits(1, "worker-1 is left alone", "not Ready before this run", "worker-2 does not answer", "containerd.service", "Everything else is done.")
		s.damage("worker-1")
		equal(s, "upgraded kubelets", 5, s.kubeletsOf("v1.37.1"))
		s.rebootAll().exits(1, "worker-1 is left alone")
		equal(s, "boots of worker-3", 1, s.Machines["worker-3"].Boots)

		s.in.Limit = []string{"worker-1"}
		s.apply().exits(faults.CodePreflight, "the container runtime does not answer", "leave it out of the file")
		s.in.Limit = nil
		s.Machines["worker-1"].Broken, s.Machines["worker-2"].Off, s.Nodes["worker-2"].Cordoned = false, false, false
		s.plan().exits(0, "v1.37.0 → v1.37.1 on worker-1, worker-2").lacks("kube-apiserver")
		s.apply().exits(0)
		s.allRun("v1.37.1")
	})
}

func TestPlansRefuseWhatBadWorkersRuleOut(t *testing.T) {
	for name, c := range map[string]struct{ from, setting, says string }{
		"MaxUnavailable": {"v1.37.0", "maxUnavailable: 1", "set maxUnavailable: 2"},
		"Skew":           {"v1.33.13", "", "worker-1 (v1.33.13)"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(3)
				s.set("Hosts", c.setting)
				s.createAt(c.from)
				s.Machines["worker-1"].Off = true
				s.apply().exits(faults.CodeUnsafe, c.says)
				s.unchanged()
			})
		})
	}
}

// The first worker loses its network with the change, so that it cannot tell of it.
func TestAWorkerThatTheRunHasBrokenStopsEachRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(4)
		s.set("Hosts", "maxUnavailable: 3")
		s.createAt("v1.37.0")
		var victim string
		s.After = func(change string) {
			if host, _, _ := strings.Cut(change, ": "); strings.HasPrefix(host, "worker") && strings.Contains(change, "upgrade node") {
				victim, s.Machines[host].Off = victim+host, true
			}
		}
		s.apply().exits(faults.CodeTimeout, "leave it out of the file")
		s.apply().exits(1, "no further worker is changed", victim+" has not been Ready since a run changed it")
		equal(s, "the broken workers", "worker-1", victim)
		s.After, s.Machines[victim].Off = nil, false
		s.apply().exits(0)
		equal(s, "the annotations of "+victim, 0, len(s.Nodes[victim].Annotations))
	})
}

func TestAWaveStaysWithinOneZone(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(7)
		s.set("Hosts", "maxUnavailable: 100%")
		s.apply().exits(0)
		zoneOf := func(i int) string { return fmt.Sprint("zone-", i%2) }
		for i := 1; i <= 7; i++ {
			s.Nodes[fmt.Sprint("worker-", i)].Labels = map[string]string{"topology.kubernetes.io/zone": zoneOf(i)}
		}
		s.After = func(string) {
			down := map[string]bool{}
			for i := 1; i <= 7; i++ {
				if s.Machines[fmt.Sprint("worker-", i)].Off {
					down[zoneOf(i)] = true
				}
			}
			if len(down) > 1 {
				s.Error("workers of both zones are down")
			}
		}
		time.Sleep(time.Hour)
		s.rebootAll().exits(0)
		equal(s, "the widest wave", 3, s.MostDown["worker"])
	})
}

func TestNodesOutsideTheFileAreNamedAtTheEnd(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.createAt("v1.37.0")
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		s.apply().exits(0, "does not reach worker-1", "hactl upgrade node --kubelet")
		time.Sleep(time.Hour)
		s.rebootAll().exits(0, "does not reach worker-1", "hactl node reboot")
		s.saw(cluster.Renew(s.Context(), s.input(), "ca")).exits(0, "does not reach worker-1", "hactl certs renew ca")
	})
}

// upgradeBeside upgrades a cluster in which one host of a hundred is dead, and as many are broken. It returns how many
// Nodes the API has sent.
func upgradeBeside(s *site, hosts int) (nodesListed int) {
	s.addWorkers(hosts - 3)
	s.set("ClusterConfiguration", "networking: {podSubnet: 10.128.0.0/14}")
	s.Instant = true
	s.createAt("v1.37.0")
	bad := max(hosts/100, 1)
	for i := range bad {
		s.Machines[fmt.Sprint("worker-", 1+2*i)].Off, s.Machines[fmt.Sprint("worker-", 2+2*i)].Broken = true, true
	}
	for i := range hosts / 10 {
		s.Applications.Apps = append(s.Applications.Apps, &draintest.App{Name: fmt.Sprint("app", i), Replicas: 2, CPU: 1})
	}
	s.Applications.Advance()
	time.Sleep(time.Minute)
	s.Applications.NodesListed, s.Calls = 0, nil
	s.apply().exits(1, "Everything else is done.")
	equal(s, "upgraded kubelets", hosts-2*bad, s.kubeletsOf("v1.37.1"))
	equal(s, "outages", nil, s.Applications.Outages)
	if len(s.Applications.Evictions) < hosts/5 {
		s.Errorf("only %d pods have moved", len(s.Applications.Evictions))
	}
	return s.Applications.NodesListed
}

// With -v, it logs the peak of the process's memory, which means something if this test runs alone.
func TestFiveHundredHostsWithBadWorkers(t *testing.T) {
	sizes := []int{50, 500}
	if testing.Short() {
		sizes = sizes[:1]
	}
	listed := map[int]int{}
	for _, hosts := range sizes {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Hour)
			listed[hosts] = upgradeBeside(newSite(t, "stacked"), hosts)
		})
	}
	t.Logf("Nodes that the API has sent: %v; peak of memory: %.0f MB", listed, peakMegabytes())
	// A list of all Nodes for each worker would make it 100 times as many, and linear growth 10.
	if listed[500] > 12*listed[50] {
		t.Error("want at most 12 times as many for 500 hosts")
	}
}

func TestTheSkewOfAFailingKubeletComesFirst(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createAt("v1.34.3")
		worker := s.Machines["worker-1"]
		worker.Kubelet.Installed, worker.Kubelet.Running, worker.Kubelet.Packaged = "v1.37.1", "", true
		s.damage("worker-1", nodeinfo.Damage{
			Kind: nodeinfo.KindService, Thing: "kubelet.service", Condition: nodeinfo.Failing,
			Fix: faults.Words("remove the flag"),
		})
		s.repair().exits(1, "the kubelet v1.37.1 is newer than the control plane's v1.34.3", "--allow-downgrades").lacks("remove the flag")
	})
}
