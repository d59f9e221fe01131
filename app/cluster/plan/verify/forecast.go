package verify

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/phases/health"
)

// forecast is the cluster after the steps so far. It knows only their effects, not what a planner
// meant by them, and includes the Nodes and members that the file does not list.
type forecast struct {
	*checker
	hosts map[string]spec.Host

	servers   map[string]*apiServer
	balancers map[string]*balancer // those that run
	// owners has the control plane of each address, and everBalanced what balancers have ever served.
	// Any other address that is not floating is taken to belong to a load balancer of the user's, which follows by itself.
	owners       map[netip.Addr]string
	everBalanced map[config.HostPort]bool
	floating     map[config.HostPort]*floatingAddress

	endpoint route
	uses     map[string]route // by Node
	// earlier are the routes of Nodes that may not have followed a change of the endpoint.
	earlier map[string]route

	etcd    survival.Picture // has only members
	stacked bool
	// keyHolders has the places of the copies of each of the sharedKeys.
	keyHolders map[string]map[string]bool
	// rehearsed are the hosts on which a step has rehearsed, and destroyed says that one has given up data or keys.
	rehearsed []string
	destroyed bool
	// spared are the hosts that have handed their last copies to a cluster that works, and previous is the last step's action.
	spared   []string
	previous step.Action

	version string
	lowered map[downgrade][]string // hosts
}

// apiServer counts even if it does not work now, because it may only be slow.
type apiServer struct {
	address netip.Addr
	state   survival.State
	members []string // those of etcd that it uses; nil means any
}

type balancer struct {
	fronts  []config.HostPort
	servers []netip.Addr
}

func newForecast(b *checker) *forecast {
	state := b.Observed
	f := &forecast{
		checker: b, hosts: map[string]spec.Host{}, stacked: b.Stacked(),
		servers: map[string]*apiServer{}, balancers: map[string]*balancer{}, owners: map[netip.Addr]string{},
		everBalanced: map[config.HostPort]bool{}, uses: map[string]route{}, earlier: map[string]route{},
		floating: map[config.HostPort]*floatingAddress{}, lowered: map[downgrade][]string{},
	}
	for _, h := range b.Spec.Hosts {
		f.hosts[h.Name] = h
	}
	f.endpoint = f.route(b.Spec.Init(b.Spec.Present(spec.ControlPlane)[0]).Endpoint())
	etcd := state.Etcd
	if c := state.Cluster; c != nil {
		if c.Config != nil {
			f.endpoint, f.version = f.route(b.EndpointOf(c.Config)), c.Config.Version
		}
		if etcd == nil && c.Status.Datastore == nil {
			etcd = &c.Status.Etcd
		}
		f.resolveEndpoint(c.Status)
		f.readUses(c.Status)
	}
	f.keyHolders = f.readKeyHolders()
	f.readServers()
	f.readBalancers()
	f.readFloating()
	if etcd != nil {
		f.readMembers(etcd)
	}
	return f
}

// resolveEndpoint gives a name the addresses that a control plane has found for it, if no others are known.
func (f *forecast) resolveEndpoint(status *health.Status) {
	_, notAnAddress := netip.ParseAddr(f.endpoint.Host)
	if notAnAddress == nil || len(f.endpoint.addresses) > 0 || view.ServerOf(status.Endpoint) != f.endpoint.HostPort {
		return
	}
	for _, a := range status.EndpointAddresses {
		if address, err := netip.ParseAddr(a.Address); err == nil {
			f.endpoint.addresses = append(f.endpoint.addresses, address)
		}
	}
}

func (f *forecast) readUses(status *health.Status) {
	for _, n := range status.Nodes.Items {
		f.uses[n.Name] = f.endpoint
		if facts := f.Observed.Hosts[n.Name]; facts != nil && !view.ServerOf(facts.Kubelet.Server).IsZero() {
			f.uses[n.Name] = route{view.ServerOf(facts.Kubelet.Server), facts.ServerAddresses}
		} else if r := status.Rollout; r != nil && r.Server != "" && slices.Contains(r.Remaining, n.Name) {
			f.earlier[n.Name] = f.route(view.ServerOf(r.Server))
		}
	}
}

func (f *forecast) readServers() {
	for _, h := range f.Spec.Hosts {
		if h.Role == spec.ControlPlane {
			f.owners[h.Address] = h.Name
			if f.Observed.Hosts[h.Name].Joined() {
				f.servers[h.Name] = &apiServer{address: h.Address, state: survival.Unsure}
			}
		}
	}
	if f.Observed.Cluster == nil {
		return
	}
	status := f.Observed.Cluster.Status
	for _, n := range where(status.Nodes.Items, health.Node.ControlPlane) {
		server := &apiServer{state: survival.Unsure}
		works := n.Ready
		server.address, _ = netip.ParseAddr(n.Address)
		for _, item := range where(status.APIServers.Items, func(s health.APIServer) bool { return s.Name == n.Name }) {
			works = item.State == health.OK
			server.members = status.APIServers.EtcdMembers[n.Name]
			if advertised, err := netip.ParseAddr(view.ServerOf(item.URL).Host); err == nil {
				server.address = advertised
			}
		}
		f.owners[server.address] = n.Name
		if f.borrower(server.address) != "" { // whatever answers there is not this Node's
			works = false
		}
		if works {
			server.state = survival.Up
		}
		if works || !f.Gone(f.hosts[n.Name]) {
			f.servers[n.Name] = server
		}
	}
	for address := range f.owners {
		f.owners[address] = cmp.Or(f.borrower(address), f.owners[address])
	}
	if entry := view.EndpointEntry(status); entry != nil && entry.State == health.OK {
		// Another machine may have taken over the address of a lost control plane.
		for _, target := range f.endpoint.targets() {
			if address, _ := netip.ParseAddr(target.Host); f.servers[f.owners[address]] == nil && len(f.endpoint.targets()) == 1 {
				delete(f.owners, address)
			}
		}
	}
}

// borrower returns the control plane that has taken over the address of a host that does not answer, or "".
func (f *forecast) borrower(address netip.Addr) string {
	if f.Observed.Hosts[f.owners[address]] != nil {
		return ""
	}
	for name, facts := range f.planeFacts() {
		isAdditional := f.hosts[name].Address != address
		if isAdditional && slices.Contains(facts.Addresses, address.String()) {
			return name
		}
	}
	return ""
}

func (f *forecast) readBalancers() {
	for _, h := range f.Spec.Hosts {
		if facts := f.Observed.Hosts[h.Name]; h.Role == spec.LoadBalancer && facts != nil && facts.LoadBalancer.Running {
			lb := facts.LoadBalancer
			f.startBalancer(h, lb.VirtualIP, lb.Ports(), lb.Servers)
		}
	}
}

// startBalancer takes a balancer to serve whatever it cannot rule out: names without a known
// address, and every address if its port is not known.
func (f *forecast) startBalancer(h spec.Host, virtualIP string, ports []uint16, servers []string) {
	lb := &balancer{servers: view.ServerAddresses(servers)}
	for _, host := range []string{h.Address.String(), virtualIP} {
		for _, port := range ports {
			lb.fronts = append(lb.fronts, config.HostPort{Host: host, Port: port})
		}
	}
	for _, r := range f.routes() {
		for _, target := range r.targets() {
			if _, err := netip.ParseAddr(target.Host); cmp.Or(ports...) == 0 || err != nil && slices.Contains(ports, target.Port) {
				lb.fronts = append(lb.fronts, target)
			}
		}
	}
	for _, front := range lb.fronts {
		f.everBalanced[front] = true
	}
	f.balancers[h.Name] = lb
}

// apply makes the lasting changes of a step.
func (f *forecast) apply(s step.Step) {
	for _, e := range s.Effects {
		name := s.SubjectOf(e)
		switch e.Kind {
		case step.AddsNode:
			f.addNode(f.hosts[name])
		case step.RemovesNode:
			f.dropNode(name)
		case step.AddsMember:
			f.addMember(name)
		case step.RemovesMember:
			f.dropMember(name)
		case step.MovesEtcd:
			f.stacked = !f.stacked
			for _, server := range f.servers {
				server.members = nil
			}
		case step.Restarts:
			f.restart(name, s)
		case step.Stops:
			delete(f.balancers, name)
			f.setState(name, survival.Down)
		case step.Resumes:
			f.setState(name, survival.Up)
		case step.StartsBalancer:
			var virtualIP string
			if address := f.Spec.VirtualIP(); address.IsValid() {
				virtualIP = address.String()
			}
			f.startBalancer(f.hosts[name], virtualIP, e.Ports, e.Servers)
		case step.MovesEndpoint:
			f.endpoint = f.route(f.EndpointOf(&f.Spec.Cluster))
		case step.FollowsEndpoint:
			f.follow(name)
		case step.SetsVersion:
			if e.Subject == step.ProgramCluster {
				f.version = e.Version
			}
		}
	}
	f.followHolders(s)
}

// restart gives an API server the file's list of etcd hosts, unless it only reboots.
func (f *forecast) restart(name string, s step.Step) {
	if server := f.servers[name]; server != nil && !f.stacked && f.Intent == view.Converge && !s.Has(step.Reboots) {
		server.members = nil
	}
}

func (f *forecast) addNode(h spec.Host) {
	f.uses[h.Name] = f.endpoint
	if h.Role != spec.ControlPlane {
		return
	}
	f.servers[h.Name] = &apiServer{address: h.Address, state: survival.Up}
	f.owners[h.Address] = h.Name
	if f.stacked {
		f.addMember(h.Name)
	}
}

func (f *forecast) setState(name string, state survival.State) {
	f.etcd = f.etcd.Clone()
	for i, m := range f.etcd.Members {
		if m.Host == name {
			f.etcd.Members[i].State = state
		}
	}
	if server := f.servers[name]; server != nil {
		server.state = state
	}
}

func (f *forecast) dropNode(name string) {
	delete(f.uses, name)
	delete(f.earlier, name)
	delete(f.servers, name)
	for _, a := range f.floating {
		a.drop(name)
	}
	if f.stacked {
		f.dropMember(name)
	}
}

func (f *forecast) follow(name string) {
	f.uses[name] = f.endpoint
	delete(f.earlier, name)
}
