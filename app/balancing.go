package app

import (
	"context"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Balancing returns the data of phase load-balancer; c is complete.
func (m *Machine) Balancing(c *config.Init, ask func() kube.API) loadbalancer.OnNode {
	return loadbalancer.OnNode{
		Machine: m.Balancer(), LB: c.Cluster.LoadBalancer, Endpoint: c.Endpoint(), API: ask, Limit: c.Timeouts.KubernetesAPI,
		OtherPorts: c.Cluster.OtherPorts(c.Endpoint().Port),
		Own:        lbfiles.Server{Name: c.Node.Name, Address: netip.AddrPortFrom(c.Local.Address, c.Local.Port)},
	}
}

// BalancingPhase is phase load-balancer of init and join. Before the last step,
// which starts the unit, its kubeconfig is made.
func BalancingPhase[S any](view func(*S) *loadbalancer.OnNode, access func(*S) *kubeconfig.Task) workflow.Phase[S] {
	p := workflow.Lift(loadbalancer.NodePhase(), view)
	p.Phases = slices.Insert(p.Phases, len(p.Phases)-1, workflow.Lift(kubeconfig.FollowerPhase(), access))
	return p
}

// Balancer is what load balancers are set up with.
func (m *Machine) Balancer() loadbalancer.Machine {
	return loadbalancer.Machine{
		Host: m.Host, DryRun: m.Files != nil, Dial: m.DialTCP, Listen: m.Listen, Interfaces: m.Interfaces,
		Resolve: m.Resolve, Executable: m.Executable, Now: m.Now, Ask: m.askServers,
	}
}

// askServers asks a cluster for its API servers and its endpoint.
func (m *Machine) askServers(ctx context.Context, kubeconfig string, known []lbfiles.Server) ([]lbfiles.Server, config.HostPort, error) {
	access := Access{Kubeconfigs: []string{kubeconfig}}
	api := m.DialNear(ctx, access.Kubeconfigs)
	ctx, cancel := context.WithTimeout(ctx, loadbalancer.AskLimit)
	defer cancel()
	list, err := loadbalancer.Servers(ctx, api, append(loadbalancer.Names(ctx, api), known...))
	if err != nil {
		return nil, config.HostPort{}, access.Explain(err)
	}
	// A user who may only read endpoints does not get the endpoint here.
	c, err := publish.FetchCluster(ctx, api)
	if err != nil {
		return list, config.HostPort{}, nil
	}
	return list, c.ControlPlaneEndpoint, nil
}

// LocalBalancer returns the input of the phases of the local balancer.
func (m *Machine) LocalBalancer() *localbalancer.Task {
	return &localbalancer.Task{
		Host: m.Host, API: m.AsKubelet, Executable: m.Executable, Listen: m.Listen, Now: m.Now, DryRun: m.Files != nil,
	}
}

// AsKubelet returns the API behind an address, with the kubelet's credentials.
func (m *Machine) AsKubelet(address string) kube.API {
	return m.Dial(localbalancer.Access(m.Host, address))
}
