package plan

import (
	"cmp"
	"fmt"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// BalancerCommands returns the arguments of hactl that set up a load balancer host for the
// control planes of the file, and for those that have yet to leave. The file's router ID goes before the given one.
func BalancerCommands(s *spec.Spec, routerID int, otherPorts config.PortList, leaving ...spec.Host) [][]string {
	endpoint := balancedEndpoint(s).String()
	var check []string
	if a, _ := config.LastArg(s.Cluster.APIServer.ExtraArgs, "anonymous-auth"); a.Value == "false" {
		check = []string{"--check", "tcp"}
	}
	haproxy := append([]string{"lb", "install", "haproxy", "--endpoint", endpoint}, check...)
	if otherPorts != "" {
		haproxy = append(haproxy, "--other-ports", string(otherPorts))
	}
	for _, server := range balancedServers(s, leaving) {
		haproxy = append(haproxy, "--server", server)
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
	if id := cmp.Or(int(s.Keepalived.RouterID), routerID); id != 0 {
		keepalived = append(keepalived, "--router-id", fmt.Sprint(id))
	}
	if s.Keepalived.Unicast {
		keepalived = append(keepalived, "--unicast")
	}
	return [][]string{haproxy, keepalived}
}

func balancedEndpoint(s *spec.Spec) config.HostPort {
	return s.Init(s.Present(spec.ControlPlane)[0]).Endpoint()
}

// balancedServers returns the control planes as NAME=ADDRESS:PORT.
func balancedServers(s *spec.Spec, leaving []spec.Host) (servers []string) {
	for _, h := range append(s.Present(spec.ControlPlane), leaving...) {
		servers = append(servers, h.Name+"="+s.APIServer(h).String())
	}
	return servers
}

func (b *builder) balance(hosts []spec.Host, reason string, leaving ...spec.Host) {
	stage := step.Stage{Name: "balance", Pace: step.Serial, OnFailure: step.SpareWorkers}
	b.add(stage, tasks(hosts, reason, func(h spec.Host) (steps []step.Step) {
		others := b.otherPorts(h)
		ports := others.With(balancedEndpoint(b.Spec).Port).Ports()
		starts := step.Effect{Kind: step.StartsBalancer, Ports: ports, Servers: balancedServers(b.Spec, leaving)}
		for _, args := range BalancerCommands(b.Spec, b.balancerRouterID(h), others, leaving...) {
			steps = append(steps, hactl(h, args...).does(starts).Muting(nodeinfo.WarnFixedServers))
			if b.Facts(h).InService() {
				steps[len(steps)-1].Changes = []step.Change{step.Altered("load balancer", "", "the file's settings and servers").On(h.Name)}
			}
		}
		return steps
	})...)
}
