package plan

import (
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
)

// BalancerCommands returns the arguments of hactl that set up a load balancer host for the
// control planes of the file, and for those that have yet to leave.
func BalancerCommands(s *spec.Spec, leaving ...spec.Host) [][]string {
	servers := append(s.Present(spec.ControlPlane), leaving...)
	endpoint := s.Init(servers[0]).Endpoint().String()
	var check []string
	if a, _ := config.LastArg(s.Cluster.APIServer.ExtraArgs, "anonymous-auth"); a.Value == "false" {
		check = []string{"--check", "tcp"}
	}
	haproxy := append([]string{"lb", "install", "haproxy", "--endpoint", endpoint}, check...)
	for _, h := range servers {
		haproxy = append(haproxy, "--server", h.Name+"="+s.APIServer(h).String())
	}
	if !s.HasVirtualIP() {
		return [][]string{haproxy}
	}
	keepalived := append([]string{"lb", "install", "keepalived", "--endpoint", endpoint}, check...)
	for _, h := range s.Present(spec.LoadBalancer) {
		keepalived = append(keepalived, "--balancer", h.Address.String())
	}
	if s.Keepalived.VirtualIP != "" {
		keepalived = append(keepalived, "--virtual-ip", s.Keepalived.VirtualIP)
	}
	if s.Keepalived.RouterID != 0 {
		keepalived = append(keepalived, "--router-id", fmt.Sprint(s.Keepalived.RouterID))
	}
	if s.Keepalived.Unicast {
		keepalived = append(keepalived, "--unicast")
	}
	return [][]string{haproxy, keepalived}
}

func (b *builder) installBalancers() {
	leaving := where(b.joined(spec.ControlPlane), func(h spec.Host) bool { return h.Absent })
	outdated := where(b.present(spec.LoadBalancer), func(h spec.Host) bool { return !b.facts(h).BalancerCurrent })
	b.balance(outdated, "it does not serve the control planes of the file", leaving...)
}

func (b *builder) dropFromBalancers(left []spec.Host) {
	if slices.ContainsFunc(left, func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		b.balance(b.present(spec.LoadBalancer), "a control plane has left")
	}
}

func (b *builder) balance(hosts []spec.Host, reason string, leaving ...spec.Host) {
	stage := Stage{Name: "balance", Pace: Serial, OnFailure: SpareWorkers}
	b.add(stage, tasks(hosts, reason, func(h spec.Host) (steps []Step) {
		for _, args := range BalancerCommands(b.spec, leaving...) {
			steps = append(steps, hactl(h, args...).muting("without --kubeconfig the list is as given"))
		}
		return steps
	})...)
}
