package bootstrap

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/podnetwork"
)

// choosePodNetwork checks the name of the pod network, and gives a new cluster with one the
// default pod subnet.
func (in *InitInput) choosePodNetwork() error {
	return choosePodNetwork(in.PodNetwork, &in.Config.Cluster)
}

func choosePodNetwork(name string, c *config.Cluster) error {
	if name != "" && name != podnetwork.Flannel {
		return phases.CodeUsage.Fault(fmt.Sprintf("hactl cannot install the pod network %q", name), nil,
			"use --pod-network flannel, or leave the flag out and apply that network's manifest after init")
	}
	if networking := &c.Networking; name != "" && len(networking.PodSubnets) == 0 {
		networking.PodSubnets = []netip.Prefix{podnetwork.DefaultSubnet()}
	}
	return nil
}

// addPodNetwork sets the task of the pod network, and what preflight does for it.
func (s *Initial) addPodNetwork(m *app.Machine, in InitInput) {
	wanted := in.PodNetwork != "" && !slices.Contains(in.Skip, podnetwork.Phase().Name)
	s.PodNetwork = podnetwork.Task{Host: m.Host, API: m.API, Config: in.Config, Wanted: wanted, Runtime: m.Runtime}
	s.Preflight.Flannel = wanted
	if wanted {
		s.Preflight.Images = append(s.Preflight.Images, podnetwork.Image(&in.Config.Cluster))
		s.Preflight.Extra = append(s.Preflight.Extra, podnetwork.Check(&s.PodNetwork))
	}
}
