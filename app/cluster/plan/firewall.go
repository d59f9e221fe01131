package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// FirewallCommand returns the arguments that open a host's ports, and their standard input.
func FirewallCommand(s *spec.Spec, h spec.Host, otherPorts config.PortList) (args []string, input []byte, err error) {
	args = slices.Concat([]string{"node", "prepare", "phase", "firewall"}, s.FirewallFlags(), []string{"--role", string(h.Role), "--config", "-"})
	if s.PodNetwork != "" {
		args = append(args, "--pod-network", s.PodNetwork)
	}
	c := s.Init(h)
	c.Cluster.PreviousPorts = otherPorts
	input, err = kubeadm.EncodeInit(c)
	return args, input, err
}

func (b *builder) openFirewalls(hosts []spec.Host) {
	b.add(step.Stage{Name: "open firewall", Summary: "open ports of the firewall", Pace: step.Parallel}, tasks(hosts, "its firewall lacks ports of its role", func(h spec.Host) []step.Step {
		args, input, err := FirewallCommand(b.Spec, h, b.otherPorts(h))
		return []step.Step{hactl(h, args...).does(step.WritesFiles).Reading(b.encoded(input, err))}
	})...)
}
