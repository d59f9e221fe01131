package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// switchOffBalancer leaves what systemctl disable --now does.
func (s *site) switchOffBalancer(name string) {
	lb := &s.Machines[name].LoadBalancer
	lb.Running, lb.Enabled = false, false
	s.damage(name, nodeinfo.Damage{
		Kind: nodeinfo.KindService, Thing: "haproxy.service", Condition: nodeinfo.Stopped, Remedies: []nodeinfo.Remedy{nodeinfo.Start},
	})
}

func TestRetiredBalancerIsNoDamage(t *testing.T) {
	const stopped = "lb-1: haproxy.service is stopped"
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		lb := &s.Machines["lb-1"].LoadBalancer
		own := lb.Servers
		s.switchOffBalancer("lb-1")
		s.diagnose().exits(1, stopped)

		lb.Servers = []string{"10.9.9.9:6443"}
		s.diagnose().exits(1, "to set it up: hactl cluster apply").lacks(stopped)

		lb.Servers = own
		s.saw(cluster.Reset(s.Context(), s.input())).exits(0)
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "there is no cluster yet").lacks(stopped)
	})
}

// Its Keepalived could still hold the address, and a reboot would start HAProxy again.
func TestHalfStoppedBalancerIsRetired(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["lb-1"].LoadBalancer.Running = false
		s.markAbsent("lb-1")
		s.apply().exits(0)
		s.ran("lb-1: systemctl disable --now keepalived haproxy")
		s.apply().exits(0, "Nothing to do.")
	})
}
