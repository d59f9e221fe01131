package cluster_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
)

// route gives a machine one route into a VPN.
func (s *site) route(host, to string) {
	s.input() // which makes the machines
	s.Machines[host].Routes = []ranges.Route{{To: netip.MustParsePrefix(to), Device: "tun0"}}
}

func TestNewAvoidsTheHostsAndTheEndpoint(t *testing.T) {
	for want, in := range map[string]cluster.NewInput{
		"10.244.0.0/16 10.96.0.0/12":        {Hosts: []string{"10.0.0.1"}, VirtualIP: "10.0.0.9/8"},
		"10.244.0.0/16 10.42.0.0/16":        {Hosts: strings.Fields("10.100.1.11 10.100.1.12 10.100.1.13"), VirtualIP: "10.100.1.100/24"},
		"10.244.0.0/16 172.21.0.0/16":       {Hosts: []string{"10.100.1.11"}, VirtualIP: "10.100.1.100/8", Endpoint: "api.example.com"},
		"10.43.0.0/16 10.96.0.0/12":         {Hosts: []string{"10.42.0.1"}, Endpoint: "10.244.0.9:6443"},
		"fd42:10:244::/56 fd00:10:96::/112": {Hosts: []string{"fd00:10:244::1"}},
	} {
		r, err := cluster.New(in)
		noError(t, err)
		equal(t, "warnings", "", strings.Join(r.Warnings, "\n"))
		s, err := cluster.Load("new", ".", []byte(r.Config))
		noError(t, err)
		equal(t, "ranges", want, config.Join(s.Cluster.Networking.PodSubnets)+" "+config.Join(s.Cluster.Networking.ServiceSubnets))
	}
}

// twoHosts makes the file one for cp-1 and worker-1.
func (s *site) twoHosts() {
	r, err := cluster.New(cluster.NewInput{Hosts: []string{"10.0.0.1", "10.0.0.2"}})
	noError(s, err)
	s.file = r.Config
}

func TestACreationRefusesARangeWithARoute(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.twoHosts()
		s.route("cp-1", "10.42.0.0/24")
		s.route("worker-1", "10.244.0.0/20")
		s.apply().exits(faults.CodePreflight, "worker-1: networking.podSubnet 10.244.0.0/16 contains the route 10.244.0.0/20 dev tun0",
			"such as 10.43.0.0/16", "NetworkRanges").unchanged()
		s.edit("10.244.0.0/16", "10.43.0.0/16")
		s.apply().exits(0)
	})
}

func TestARangeWithARouteCanBeAccepted(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.twoHosts()
		s.route("worker-1", "10.100.0.0/24")
		s.apply().exits(faults.CodePreflight, "networking.serviceSubnet 10.96.0.0/12 contains").unchanged()
		s.edit(`"10.0.0.2"`, `"10.0.0.2", nodeRegistration: {ignorePreflightErrors: [networkranges]}`)
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "contains the route 10.100.0.0/24")
		s.apply().exits(0)
	})
}

func TestAWiderRouteAndAJoinOnlyWarn(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.twoHosts()
		s.route("cp-1", "10.0.0.0/8")
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "lies within the route 10.0.0.0/8", "such as 172.20.0.0/16")
		s.apply().exits(0)

		s.route("cp-1", "10.244.0.0/20")
		s.apply().exits(0).unchanged()
		s.edit("hosts:\n", "hosts:\n- {name: worker-2, address: 10.0.0.3}\n")
		s.route("worker-2", "10.244.0.0/20")
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "worker-2: networking.podSubnet", "only a new cluster")
		s.apply().exits(0)
	})
}

func TestHostsInTheServiceRangeShareOneRefusal(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.twoHosts()
		s.edit("10.96.0.0/12", "10.0.0.0/16")
		s.apply().exits(faults.CodePreflight, "cp-1, worker-1: networking.serviceSubnet 10.0.0.0/16 contains the host's address").unchanged()
	})
}
