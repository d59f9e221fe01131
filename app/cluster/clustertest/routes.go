package clustertest

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Endpoint returns the URL of the cluster's endpoint.
func (w *World) Endpoint() string {
	endpoint := w.Config.ControlPlaneEndpoint
	if endpoint.IsZero() {
		endpoint.Host = w.founder
	}
	if endpoint.Port == 0 {
		endpoint.Port = config.DefaultBindPort
	}
	return "https://" + endpoint.String()
}

// Leads reports whether a client of that URL reaches an API server now. An address that no machine
// has ever served belongs to a load balancer outside the world, which knows all control planes.
func (w *World) Leads(url string) bool {
	to, _ := config.ParseHostPort(strings.TrimPrefix(url, "https://"))
	if addresses, known := w.Names[to.Host]; known {
		return slices.ContainsFunc(strings.Fields(addresses), func(address string) bool {
			return w.Leads(config.HostPort{Host: address, Port: to.Port}.String())
		})
	}
	if w.planes[to.Host] {
		return w.serves(w.answersAt(to.Host))
	}
	if w.isKubeVIPs(to.Host) {
		return w.kubeVIPLeads(to.Host)
	}
	if w.haveStoppedBalancing(to) {
		return false
	}
	for _, m := range w.Machines {
		if !w.fronted[to] && w.serves(m) || m.fronts(to) && slices.ContainsFunc(m.LoadBalancer.Servers, w.backendServes) {
			return true
		}
	}
	return false
}

// answersAt returns the machine whose own address that is, or one that has borrowed it.
func (w *World) answersAt(address string) *Machine {
	for _, m := range w.Machines {
		if !m.Off && slices.Contains(m.Addresses[1:], address) {
			return m
		}
	}
	return w.byAddress[address]
}

// dropBorrowed takes other machines' addresses from one, as a boot does with those of "ip address add".
func (w *World) dropBorrowed(m *Machine) {
	m.Addresses = slices.DeleteFunc(slices.Clone(m.Addresses), func(address string) bool {
		return address != m.Addresses[0] && w.byAddress[address] != nil
	})
}

// haveStoppedBalancing reports whether control planes have load balancers for an address, and none runs anywhere.
func (w *World) haveStoppedBalancing(to config.HostPort) (stopped bool) {
	for _, m := range w.Machines {
		if m.fronts(to) {
			return false
		}
		lb := m.LoadBalancer
		isForAddress := lb.VirtualIP == to.Host && lb.Serves(to.Port)
		if m.Role == nodeinfo.ControlPlane && isForAddress {
			stopped = true
		}
	}
	return stopped
}

func (m *Machine) fronts(to config.HostPort) bool {
	lb := m.LoadBalancer
	listens := lb.Running && !m.Off && lb.Serves(to.Port)
	hasAddress := lb.VirtualIP == to.Host || m.Addresses[0] == to.Host
	return listens && hasAddress
}

func (w *World) backendServes(server string) bool {
	_, address, _ := strings.Cut(server, "=")
	m := w.byAddress[strings.TrimSuffix(address, ":6443")]
	return m != nil && w.serves(m)
}

// follow points a node's kubeconfigs at the endpoint. The kubelet of a control plane uses its own API
// server, and that host may run a load balancer.
func (p *process) follow() {
	if p.m.Role != nodeinfo.ControlPlane {
		p.m.Kubelet.Server = p.Endpoint()
		return
	}
	p.m.Kubelet.Server = "https://" + net.JoinHostPort(p.m.Addresses[0], "6443")
	p.m.Cluster = nodeinfo.Cluster{Name: p.Config.Name, Server: p.Endpoint()}
	if lb := p.Config.LoadBalancer; lb != nil {
		address, _, _ := strings.Cut(lb.Address(), "/")
		p.m.LoadBalancer = nodeinfo.LoadBalancer{
			Installed: true, Running: true, Enabled: true, Port: p.Config.ControlPlaneEndpoint.Port, VirtualIP: address,
			RouterID: lb.RouterID, OtherPorts: p.Config.OtherPorts(p.Config.ControlPlaneEndpoint.Port).Ports(),
		}
	}
}

// startBalancer is the effect of lb install.
func (p *process) startBalancer() {
	lb := &p.m.LoadBalancer
	endpoint, _ := config.ParseHostPort(p.value("--endpoint"))
	lb.Installed, lb.Running, lb.Enabled, lb.Port = true, true, true, endpoint.Port
	switch {
	case p.has("haproxy"):
		lb.Servers = p.values("--server")
		lb.OtherPorts = config.PortList(strings.Join(p.values("--other-ports"), ",")).Ports()
	case p.has("--virtual-ip"):
		lb.VirtualIP, _, _ = strings.Cut(p.value("--virtual-ip"), "/")
	default:
		lb.VirtualIP = endpoint.Host
	}
	if p.has("keepalived") {
		given, _ := strconv.Atoi(p.value("--router-id"))
		lb.RouterID = cmp.Or(given, config.DefaultRouterID)
	}
	for _, host := range []string{lb.VirtualIP, p.m.Addresses[0]} {
		for _, port := range lb.Ports() {
			p.fronted[config.HostPort{Host: host, Port: port}] = true
		}
	}
}

// etcdClients returns the addresses of the control planes that use the etcd hosts.
func (w *World) etcdClients() (list []string) {
	for _, m := range w.Machines {
		if m.Role == nodeinfo.ControlPlane && m.runs() {
			list = append(list, m.Addresses[0])
		}
	}
	slices.Sort(list)
	return list
}
