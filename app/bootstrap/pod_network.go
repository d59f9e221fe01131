package bootstrap

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// choosePodNetwork checks the name of the pod network, and gives a new cluster with one the
// default pod subnet.
func (in *InitInput) choosePodNetwork() error {
	named := map[podparts.Part]*string{podparts.Flannel: &in.FlannelVersion, podparts.Policies: &in.Policies.Version}
	for _, part := range podparts.All() {
		version := named[part]
		if *version == "" {
			continue
		}
		versions := nodeinfo.Versions{}
		if err := versions.Set(part.Name(), *version); err != nil || in.PodNetwork == "" {
			return faults.CodeUsage.Fault("--"+part.Name()+"-version needs --pod-network flannel and an exact version", err,
				"correct it, or leave it out")
		}
		*version = versions[part.Name()]
	}
	if in.Policies.Wish == config.On && (in.PodNetwork == "" || in.PostponePolicies) {
		return faults.CodeUsage.Fault("--network-policies needs --pod-network flannel, and excludes --postpone-network-policies", nil,
			"correct that, or leave it out")
	}
	routes, err := parseRoutes(in.Routes)
	if err != nil {
		return err
	}
	if routes != "" && in.PodNetwork == "" {
		return faults.CodeUsage.Fault("--route-to-pods-from needs --pod-network flannel", nil, "add that, or leave it out")
	}
	in.Routes = string(routes)
	return choosePodNetwork(in.PodNetwork, &in.Config.Cluster)
}

func parseRoutes(text string) (vxlanguard.Routes, error) {
	routes, err := vxlanguard.ParseRoutes(text)
	if err != nil {
		return "", faults.CodeUsage.Fault("--route-to-pods-from is not valid", err, "for example: --route-to-pods-from 10.0.0.0/24,10.0.1.5")
	}
	return routes, nil
}

func choosePodNetwork(name string, c *config.Cluster) error {
	if name != "" && name != podnetwork.Flannel {
		return faults.CodeUsage.Fault(fmt.Sprintf("hactl cannot install the pod network %q", name), nil,
			"use --pod-network flannel, or leave the flag out and apply that network's manifest after init")
	}
	if networking := &c.Networking; name != "" && len(networking.PodSubnets) == 0 {
		networking.PodSubnets = []netip.Prefix{podnetwork.DefaultSubnet()}
	}
	return nil
}

// addPodNetwork sets the task of the pod network, and what preflight does for it.
func (s *Initial) addPodNetwork(ctx context.Context, m *app.Machine, in InitInput) {
	wanted := in.PodNetwork != "" && !slices.Contains(in.Skip, podnetwork.Phase().Name)
	s.PodNetwork = podnetwork.Task{Host: m.Host, API: m.API, Config: in.Config, Wanted: wanted, Version: in.FlannelVersion, Runtime: m.Runtime}
	s.PodNetwork.Routes = vxlanguard.Routes(in.Routes)
	s.PodNetwork.Policies = in.Policies
	situation := defaults.Situation{Origin: defaults.New, IsChosen: in.Policies.Wish != config.Unset || in.PostponePolicies}
	s.PodNetwork.Policies.IsDefault = m.Decide(defaults.Policies, situation) == defaults.Apply
	s.Preflight.Flannel = wanted
	if wanted {
		s.Preflight.Images = append(s.Preflight.Images, podnetwork.Image(&in.Config.Cluster, in.FlannelVersion))
		if c := &in.Config.Cluster; in.FlannelVersion == "" {
			s.Preflight.AllowFallback(podnetwork.Image(c, ""), preflight.Fallback{Image: podnetwork.FallbackImage(c)})
		}
		if s.PodNetwork.ExpectsController(ctx) {
			s.Preflight.Images = append(s.Preflight.Images, podnetwork.ImageOf(podparts.Policies, &in.Config.Cluster, in.Policies.Version))
		}
		s.Preflight.Extra = append(s.Preflight.Extra, podnetwork.Check(&s.PodNetwork))
	}
}
