package verify

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/phases/health"
)

// Picture returns what the API depends on before any step, according to all hosts that have answered.
func Picture(v *view.View) survival.Picture {
	f := newForecast(&checker{View: v})
	p := f.picture(f.endpoint)
	if c := v.Observed.Cluster; c != nil {
		p.Probe = c.Status.Picture().Probe
	}
	return p
}

// picture returns what the clients of a route depend on after the steps so far.
func (f *forecast) picture(r route) survival.Picture {
	p := f.etcd.Clone()
	for _, name := range slices.Sorted(maps.Keys(f.servers)) {
		server := f.servers[name]
		p.Servers = append(p.Servers, survival.Server{Host: name, State: server.state, Members: server.members})
	}
	for _, target := range r.targets() {
		p.Addresses = append(p.Addresses, f.address(target))
	}
	return p
}

// address returns who serves one address of a route.
func (f *forecast) address(target config.HostPort) survival.Address {
	a := survival.Address{Address: target.String()}
	ip, _ := netip.ParseAddr(target.Host)
	floating, isFloating := f.floating[target]
	switch owner := f.owners[ip]; {
	case ip.IsValid() && owner != "":
		a.Fixed = true
		a.Holders = []survival.Holder{{Host: owner, State: survival.Up, Servers: []string{owner}}}
	case isFloating && !f.everBalanced[target]:
		a.Holders = slices.Clone(floating.holders)
	case !f.everBalanced[target] || ip.IsLoopback():
		a.Holders = f.stoppedBalancers(ip)
		if len(a.Holders) == 0 { // a load balancer of the user's
			a.Holders = []survival.Holder{{State: f.stateOfForeign(target)}}
		}
	default:
		for _, name := range slices.Sorted(maps.Keys(f.balancers)) {
			if lb := f.balancers[name]; slices.Contains(lb.fronts, target) {
				a.Holders = append(a.Holders, survival.Holder{Host: name, State: survival.Up, Servers: f.serversAt(lb.servers)})
			}
		}
	}
	return a
}

// stateOfForeign does not count on an address that has failed while the endpoint's others worked.
func (f *forecast) stateOfForeign(target config.HostPort) survival.State {
	if f.Observed.Cluster == nil {
		return survival.Up
	}
	entry := view.EndpointEntry(f.Observed.Cluster.Status)
	if entry != nil && view.ServerOf(entry.URL).Port == target.Port && entry.FailsAt(target.Host) {
		return survival.Unsure
	}
	return survival.Up
}

// stoppedBalancers returns the load balancer hosts that should serve an address which none serves, unless the endpoint
// answers all the same.
func (f *forecast) stoppedBalancers(address netip.Addr) (list []survival.Holder) {
	if !f.hasDeadEndpoint() || !address.IsValid() {
		return nil
	}
	for _, h := range f.Spec.Present(spec.LoadBalancer) {
		facts := f.Observed.Hosts[h.Name]
		hasStopped := f.Silent(h) || facts != nil && facts.LoadBalancer.Installed && !facts.LoadBalancer.Running
		if hasStopped && (address == h.Address || address == f.Spec.VirtualIP()) {
			list = append(list, survival.Holder{Host: h.Name, State: survival.Down})
		}
	}
	return list
}

// serversAt returns the hosts of the API servers at these addresses; never nil, which would mean all.
func (f *forecast) serversAt(addresses []netip.Addr) []string {
	hosts := []string{}
	for _, name := range slices.Sorted(maps.Keys(f.servers)) {
		if slices.Contains(addresses, f.servers[name].address) {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// readMembers starts from one host's report, and lets the other hosts speak for their own members.
func (f *forecast) readMembers(reported *health.Etcd) {
	etcd := mergeReports(*reported, f.Observed.Witnesses)
	f.etcd = etcd.Picture()
	for _, m := range etcd.Members {
		i := slices.IndexFunc(f.etcd.Members, func(voter survival.Member) bool { return voter.Name == m.Title() })
		if h, listed := f.HostOfMember(m); listed && i >= 0 {
			f.etcd.Members[i].Host = h.Name
		}
	}
	for _, h := range f.Spec.Hosts {
		f.readOwnMember(h, etcd)
	}
}

// mergeReports believes a member that has answered any host. Reports of other members are another cluster's.
func mergeReports(first health.Etcd, others map[string]health.Etcd) health.Etcd {
	first.Members = slices.Clone(first.Members)
	for _, host := range slices.Sorted(maps.Keys(others)) {
		other := others[host]
		if first.Error != "" && first.Split == nil && other.Error == "" {
			first = other
			first.Members = slices.Clone(other.Members)
		}
		for _, m := range other.Members {
			i := slices.IndexFunc(first.Members, func(known health.Member) bool { return known.ID == m.ID && known.Name == m.Name })
			if i >= 0 && first.Members[i].Error != "" && m.Error == "" {
				first.Members[i] = m
			}
		}
	}
	return first
}

// readOwnMember adds what a host's data and its API server show of its member.
func (f *forecast) readOwnMember(h spec.Host, etcd health.Etcd) {
	facts := f.Observed.Hosts[h.Name]
	if facts == nil || !facts.Etcd.HasData || h.Role.Untrusted() {
		return
	}
	server := f.servers[h.Name]
	servesFromIt := f.stacked && facts.Etcd.StaticPod && server != nil && server.state == survival.Up
	i := slices.IndexFunc(f.etcd.Members, func(m survival.Member) bool { return m.Host == h.Name })
	isLearner := slices.ContainsFunc(etcd.Members, func(m health.Member) bool { return m.Role == health.Learner && m.Name == h.Name })
	switch {
	case i >= 0:
		f.etcd.Members[i].Cluster = facts.Etcd.ClusterID
		if len(facts.EtcdStalled) > 0 {
			f.etcd.Members[i].Peers = flowingPeers(f.etcd.Members[i], etcd, facts.EtcdStalled)
		}
		usesOnlyIt := servesFromIt && slices.Equal(server.members, []string{f.etcd.Members[i].Name})
		if usesOnlyIt && f.etcd.Members[i].State == survival.Down {
			f.etcd.Members[i].State = survival.Unsure
		}
	case f.etcd.Unlisted != "" || servesFromIt && !isLearner:
		f.etcd.Unlisted = cmp.Or(f.etcd.Unlisted, "the API server of "+h.Name+" works, but etcd does not list its member")
		f.etcd.Members = append(f.etcd.Members, survival.Member{Name: h.Name, Host: h.Name, State: survival.Unsure})
	}
}

// flowingPeers returns a member's peers without those at the stalled addresses.
func flowingPeers(own survival.Member, etcd health.Etcd, stalled []string) []string {
	peers := []string{}
	for _, m := range etcd.Members {
		isConnected := own.Peers == nil || slices.Contains(own.Peers, m.Title())
		if m.Title() != own.Name && isConnected && !slices.Contains(stalled, m.Address) {
			peers = append(peers, m.Title())
		}
	}
	return peers
}

// addMember adds one that reaches all others, as etcd checks before it gives a member its vote. If it takes the
// place of the host's member, it keeps the name by which the API servers' lists know that.
func (f *forecast) addMember(host string) {
	name := host
	if i := slices.IndexFunc(f.etcd.Members, func(m survival.Member) bool { return m.Host == host }); i >= 0 {
		name = f.etcd.Members[i].Name
	}
	f.dropMember(host)
	added := survival.Member{Name: name, Host: host, State: survival.Up, Peers: []string{}}
	for _, m := range f.etcd.Members {
		added.Peers = append(added.Peers, m.Name)
	}
	f.etcd.Members = append(f.etcd.Members, added)
}

func (f *forecast) dropMember(host string) {
	f.etcd = f.etcd.After(survival.Loss{Host: host, Parts: survival.Membership})
}
