// Package survival answers one question: does the API still work without these hosts? A Picture has what
// the API depends on, and Picture.Without is the rule. Status, plans and node commands all ask it. The
// package does no I/O.
package survival

import "slices"

// State is what is known of a member, an API server or a holder of an address.
type State string

// The states. Slow is not dead: Down needs more than one missed answer.
const (
	Up     State = "up"
	Down   State = "down"
	Unsure State = "unknown"
)

// Picture is what the API depends on. A part that is empty is not judged.
type Picture struct {
	// Members are the voting members of etcd.
	Members []Member
	// Unlisted says why Members may lack some; it is "" if etcd has listed them.
	Unlisted string
	Servers  []Server
	// Addresses are those of the endpoint. It works if one of them does.
	Addresses []Address
	// Probe is what a request to the endpoint has shown, "" if none was made. Only Now reads it: one
	// request that fails must not make the rest of the picture expendable.
	Probe State
}

// Member is a voting member of etcd.
type Member struct {
	// Name is unique in a picture. Host is "" if the member runs on no host that can be asked about.
	Name, Host string
	// Cluster is the ID of the cluster whose data it has, "" if that is not known.
	Cluster string
	State   State
	Leader  bool
	// Led says that it follows a leader which has not answered.
	Led bool
	// Peers are the names of the members to which it is connected; nil if it has not said.
	Peers []string
}

// Server is an API server.
type Server struct {
	Host  string
	State State
	// Members are the names of the members that it uses; nil means any.
	Members []string
}

// Address is an address of the endpoint.
type Address struct {
	Address string `json:"address"`
	// Fixed says that it is a host's own address, which no other host can take over.
	Fixed bool `json:"fixed,omitempty"`
	// Holders are those that have it now, and those that could.
	Holders []Holder `json:"holders"`
}

// Unseen returns an address about whose holders nothing is known.
func Unseen(address string) Address {
	return Address{Address: address, Holders: []Holder{{State: Unsure}}}
}

// Holder serves an address, or could.
type Holder struct {
	// Host is "" for a machine that hactl does not know, such as a cloud's load balancer.
	Host  string `json:"host,omitempty"`
	State State  `json:"state"`
	// Holds says that it has the address now.
	Holds bool `json:"holds,omitempty"`
	// Servers are the hosts of the API servers to which it leads; nil means all.
	Servers []string `json:"servers,omitzero"`
}

// Parts is a set of the things that a host runs.
type Parts uint

// The parts.
const (
	APIServer Parts = 1 << iota
	EtcdMember
	// Balancer is whatever holds an address of the endpoint there.
	Balancer
	// Membership is the member's place in etcd, without which the quorum is one of the remaining members.
	Membership

	// Machine is all that stops with a host.
	Machine = APIServer | EtcdMember | Balancer
)

// Loss is what stops on one host.
type Loss struct {
	Host  string
	Parts Parts
}

// After returns the picture that the losses leave.
func (p Picture) After(losses ...Loss) Picture {
	takes := func(host string, parts Parts) bool {
		return host != "" && slices.ContainsFunc(losses, func(l Loss) bool { return l.Host == host && l.Parts&parts != 0 })
	}
	p = p.Clone()
	p.Members = slices.DeleteFunc(p.Members, func(m Member) bool { return takes(m.Host, Membership) })
	for i, m := range p.Members {
		if takes(m.Host, EtcdMember) {
			p.Members[i].State = Down
		}
	}
	for i, s := range p.Servers {
		if takes(s.Host, APIServer) {
			p.Servers[i].State = Down
		}
	}
	for _, a := range p.Addresses {
		for i, h := range a.Holders {
			if takes(h.Host, Balancer) {
				a.Holders[i].State = Down
			}
		}
	}
	return p
}

// Clone returns a picture whose members, servers and holders can be changed.
func (p Picture) Clone() Picture {
	p.Members = slices.Clone(p.Members)
	p.Servers = slices.Clone(p.Servers)
	p.Addresses = slices.Clone(p.Addresses)
	for i := range p.Addresses {
		p.Addresses[i].Holders = slices.Clone(p.Addresses[i].Holders)
	}
	return p
}

// Hosts returns the hosts of the picture, sorted.
func (p Picture) Hosts() []string {
	var hosts []string
	for _, m := range p.Members {
		hosts = append(hosts, m.Host)
	}
	for _, s := range p.Servers {
		hosts = append(hosts, s.Host)
	}
	for _, a := range p.Addresses {
		for _, h := range a.Holders {
			hosts = append(hosts, h.Host)
		}
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return host == "" })
}

// Reconciled believes what runs more than silence. Members that have not answered are not Down while a
// leader or a ready API server shows a quorum that needs them.
func (p Picture) Reconciled() Picture {
	p = p.Clone()
	hasLeader := slices.ContainsFunc(p.Members, func(m Member) bool { return (m.Leader || m.Led) && m.State == Up })
	serves := slices.ContainsFunc(p.Servers, func(s Server) bool { return s.State == Up })
	if (hasLeader || serves) && !p.meets(Quorum, hopeful) {
		for i, m := range p.Members {
			if m.State == Down {
				p.Members[i].State = Unsure
			}
		}
	}
	return p
}

// Link is a pair of members.
type Link [2]string

// BrokenLinks returns the pairs of members that run, but are not connected.
func (p Picture) BrokenLinks() (links []Link) {
	for i, a := range p.Members {
		for _, b := range p.Members[i+1:] {
			if a.State == Up && b.State == Up && !linked(a, b) {
				links = append(links, Link{min(a.Name, b.Name), max(a.Name, b.Name)})
			}
		}
	}
	slices.SortFunc(links, func(a, b Link) int { return slices.Compare(a[:], b[:]) })
	return links
}

// linked takes the word of either member, because etcd works over a link that only one side can open.
// Members that both say nothing, as behind a proxy without metrics, count as connected.
func linked(a, b Member) bool {
	if a.Name == b.Name || a.Peers == nil && b.Peers == nil {
		return true
	}
	return slices.Contains(a.Peers, b.Name) || slices.Contains(b.Peers, a.Name)
}
