package clustertest

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/phases/health"
)

// seenEtcd returns etcd as this machine sees it, with the links between the members.
func (p *process) seenEtcd() health.Etcd {
	e := p.etcd()
	for i, m := range e.Members {
		host := p.Machines[p.hostOfMember(m.Name)]
		switch {
		case m.Error != "" || m.Role == health.Learner:
		case host.MemberSlow && host != p.m && !p.has("--timeout"):
			e.Members[i].Role = ""
			e.Members[i].Error = "no answer within 2s"
		default:
			e.Members[i].Peers = p.peersOf(host)
			e.Answering++
		}
	}
	if e.Voters > 0 {
		e.Quorum = e.Voters/2 + 1
		e.Tolerance = e.Voters - e.Quorum
	}
	if e.Voters > 0 && e.MayFail >= 0 {
		e.MayFail = e.Picture().Tolerance()
	}
	return e
}

// stalledPeers returns the addresses of the members from which a machine's is cut off.
func (w *World) stalledPeers(m *Machine) (addresses []string) {
	for name, other := range w.Machines {
		if other.CutFrom == m.Hostname || m.CutFrom == name {
			addresses = append(addresses, other.Addresses[0])
		}
	}
	slices.Sort(addresses)
	return addresses
}

// peersOf includes those that are cut off, as the real etcd does at first.
func (w *World) peersOf(m *Machine) []string {
	peers := []string{}
	for name := range w.Members {
		other := w.Machines[name]
		if other != m && w.votes(other) {
			peers = append(peers, cmp.Or(other.MemberName, name))
		}
	}
	slices.Sort(peers)
	return peers
}
