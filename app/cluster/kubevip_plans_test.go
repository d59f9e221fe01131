package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

func (s *site) replaceKubeVIPManifests(manifest string) {
	for _, name := range planes {
		s.Machines[name].Disk[clustertest.KubeVIPFile] = manifest
	}
}

func TestPlanPromisesNoMoveOfABGPRoute(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
		s.plan().exits(0, "which is now cp-1").lacks("which is now cp-2", "route")
		s.replaceKubeVIPManifests(strings.Replace(clustertest.KubeVIPManifest("10.0.0.100"), "vip_arp", "bgp_enable", 1))
		s.plan().exits(0, "cannot withdraw a route", "requests to 10.0.0.100 may fail").lacks("each move")
	})
}

func TestRenewalSaysThatKubeVIPRestarts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.maintenancePlan(func(in cluster.Input) (*cluster.Result, error) { return cluster.Renew(s.Context(), in, "all") }).
			exits(0, "kube-vip restarts", "interrupts the API for up to about 5 s")
	})
}

func TestKubeVIPIsCopiedFromAHostWhereItWorks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.Machines["cp-1"].KubeVIPExits = true
		s.add("cp-4", "control-plane")
		s.apply().exits(faults.CodeUnsafe, "hactl cluster ssh cp-2 -- cat "+clustertest.KubeVIPFile).unchanged()
	})
}

func TestNewControlPlaneNeedsNoKubeVIPThatTheEndpointDoesWithout(t *testing.T) {
	for name, c := range map[string]struct{ example, endpoint, held string }{
		"NameOfAnotherAddress": {"stacked", "api.example.com:6443", "10.0.0.200"},
		"LoadBalancerHosts":    {"external-etcd", "", "old.example.com"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				if c.endpoint != "" {
					s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
					s.edit("10.0.0.100:16443", c.endpoint)
					s.Names["api.example.com"] = "10.0.0.100"
				}
				s.apply().exits(0)
				s.replaceKubeVIPManifests(clustertest.KubeVIPManifest(c.held))
				s.add("cp-4", "control-plane")
				s.apply().exits(0).ran("cp-4: join")
			})
		})
	}
}
