package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/phases/health/check"
)

const changedKubelets = "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 99\n"

func TestApplySaysWhatTheUserHas(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0, "https://10.0.0.100:16443", "worker-1  worker", "Checked on cp-1, cp-2, cp-3, worker-1:", "pods resolve names",
			"hactl cluster kubeconfig", "Done.")
		s.apply().exits(0, "Nothing to do.")
		equal(s, "the checks", []string{"cp-1,cp-2,cp-3,worker-1"}, s.Checked)
	})
}

func TestApplyWithoutPodNetwork(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("podNetwork: flannel\n", "")
		s.apply().exits(0, "the cluster has no pod network", "Next: ")
	})
}

func TestFailedCheckIsNotForgotten(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input()
		s.Machines["worker-1"].Breaks = check.PodToPod
		for range 2 {
			s.apply().exits(faults.CodeFailed, "pods on worker-1 do not reach pods on cp-1, cp-2, cp-3")
		}
		s.Machines["worker-1"].Breaks = ""
		s.apply().exits(0, "Done.")
		s.unchanged()
		s.apply().exits(0, "Nothing to do.")
	})
}

func TestSkipCheck(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.in.SkipCheck = true
		s.input()
		s.Machines["worker-1"].Closed = []firewall.Opening{firewall.Flannel}
		s.apply().exits(0, "nothing has checked that pods work")
		equal(s, "the checks", 0, len(s.Checked))
	})
}

func TestCheckStopsTheNextWave(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(4)
		s.apply().exits(0)
		s.file += changedKubelets
		s.Before = func(m *clustertest.Machine, command string) error {
			if strings.HasPrefix(m.Hostname, "worker") && strings.HasPrefix(command, "hactl node refresh") {
				m.Breaks = check.DNS
			}
			return nil
		}
		s.apply().exits(faults.CodeFailed, "no further node is changed", "pods on worker-1 resolve no names")
		s.neverRan("worker-2:")
	})
}

func TestEarlierBreakageBlocksNoChange(t *testing.T) {
	for name, c := range map[string]struct {
		repairs bool
		code    faults.Code
		text    string
	}{
		"Repaired":    {true, 0, "Done."},
		"StillBroken": {false, faults.CodeFailed, "broken since before this run: pods on worker-1 resolve no names"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(3)
				s.apply().exits(0)
				s.Machines["worker-1"].Breaks = check.DNS
				s.file += changedKubelets
				s.Before = func(m *clustertest.Machine, command string) error {
					if c.repairs && m.Hostname == "worker-3" && strings.HasPrefix(command, "hactl node refresh") {
						s.Machines["worker-1"].Breaks = ""
					}
					return nil
				}
				s.apply().exits(c.code, c.text)
				s.ran("worker-1: node refresh", "worker-2: node refresh", "worker-3: node refresh")
			})
		})
	}
}

func TestNewHostsTryEachOther(t *testing.T) {
	for _, c := range []struct {
		example, host string
		closed        firewall.Opening
		want          string
	}{
		{"stacked", "cp-2", "2380/tcp", "2380/tcp from cp-1, cp-3 to cp-2"},
		{"stacked", "cp-1", "16443/tcp", "16443/tcp from cp-2, cp-3, worker-1 to cp-1"},
		{"stacked", "cp-3", firewall.VRRP, "vrrp from cp-1, cp-2 to cp-3"},
		{"stacked", "worker-1", firewall.Flannel, "8472/udp from cp-1, cp-2, cp-3 to worker-1"},
		{"stacked", "worker-1", "10250/tcp", "10250/tcp from cp-1, cp-2, cp-3 to worker-1"},
		{"external-etcd", "etcd-1", "2379/tcp", "2379/tcp from cp-1"},
		{"external-etcd", "lb-2", firewall.VRRP, "vrrp from lb-1 to lb-2"},
	} {
		t.Run(fmt.Sprint(c.host, " ", c.closed), func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				s.input()
				s.Machines[c.host].Closed = []firewall.Opening{c.closed}
				s.apply().exits(faults.CodePreflight, c.want)
				s.unchanged()
				equal(s, "the files", 0, len(filesOf(s.Machines[c.host])))
			})
		})
	}
}

func TestOpenFirewall(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("openFirewall: true\n", "")
		s.input()
		worker := s.Machines["worker-1"]
		worker.Firewall, worker.Closed = "ufw", []firewall.Opening{firewall.Flannel}
		s.apply().exits(faults.CodePreflight, "openFirewall: true", "on worker-1: ufw allow 8472/udp")
		s.set("Hosts", "openFirewall: true")
		s.apply().exits(0)
		s.ran("worker-1: node prepare phase firewall", "cp-1: init")
		s.neverRan("cp-1: hactl node prepare phase firewall")
		s.apply().exits(0, "Nothing to do.")
	})
}

func TestRefusalsBeforeCreation(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(*site)
		code faults.Code
		want string
	}{
		"Clock":          {func(s *site) { s.Machines["cp-2"].ClockAhead = 2 * time.Minute }, faults.CodePreflight, "its clock differs from that of cp-1 by 2m0s"},
		"VirtualAddress": {func(s *site) { s.Install("printer", "10.0.0.100") }, faults.CodePreflight, "10.0.0.100 is not free"},
		"PodSubnet": {func(s *site) {
			s.set("ClusterConfiguration", "networking: {podSubnet: 10.0.0.0/26}\ncontrollerManager: {extraArgs: [{name: node-cidr-mask-size, value: \"28\"}]}")
		}, faults.CodeUsage, "overlaps the hosts' network"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.input()
				c.harm(s)
				s.apply().exits(c.code, c.want)
				s.unchanged()
			})
		})
	}
}

func TestCheckGrowsLinearly(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(60)
		s.apply().exits(0)
		s.Machines["worker-7"].Breaks = check.PodToPod
		r, err := cluster.Check(s.Context(), s.input(), cluster.CheckOptions{Limit: time.Minute})
		if err != nil {
			s.Fatal(err)
		}
		const fromNode, fromAPIServers = 10, 3
		if most := (fromNode + fromAPIServers) * len(r.Nodes); len(r.Paths) > most {
			s.Errorf("%d paths, want at most %d", len(r.Paths), most)
		}
		equal(s, "the problems", 1, len(r.Problems))
		equal(s, "the node at fault", "worker-7", r.Problems[0].Nodes[0])
		s.unchanged()
	})
}

func TestHostsWithTheirOwnPodNetworkAreNotSaidToLackOne(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("podNetwork: flannel\n", "")
		s.input()
		s.Machines["cp-1"].CNIFiles = []string{"10-bridge.conflist"}
		s.apply().exits(0, "nothing has checked that pods work").lacks("has no pod network")
	})
}
