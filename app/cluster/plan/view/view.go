// Package view answers questions about a cluster's file and what its hosts report. The planners and the
// verifier share it, so it knows nothing of a plan, and no answer changes while one is made.
package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/health"
)

// View is what a plan is made from, and checked against. Its users only read it.
type View struct {
	Spec *spec.Spec
	// State lacks the hosts that the plan leaves alone, and Observed has them too.
	State, Observed *State
	Intent          Intent
	Consent         Consent
	// Nodes are those that the cluster lists now.
	Nodes map[string]health.Node
}

// AllRoles has the roles on which others depend first.
var AllRoles = []spec.Role{spec.Etcd, spec.LoadBalancer, spec.ControlPlane, spec.Worker}

// Consent is what the user has accepted with flags.
type Consent struct {
	// Lost names hosts whose disks are gone for good.
	Lost                                         []string
	AllowOutage, AllowDisruption, EvictUnmanaged bool
}

// Intent is what a command is for, which decides what it may break.
type Intent int

const (
	Converge Intent = iota // makes the cluster match the file, so the two may differ
	Maintain               // changes a cluster that matches the file
	Rescue                 // must work whatever a worker or a load balancer reports
	Rebuild                // a rescue that replaces a control plane which does not work
	Destroy
	Relocate // follows new addresses, at which nothing is reachable yet
)

// Rescues reports whether the command must work whatever one worker or load balancer reports or does.
func (i Intent) Rescues() bool { return i == Rescue || i == Rebuild }

// New returns the view of all hosts that were observed.
func New(s *spec.Spec, state *State, i Intent, c Consent) *View {
	v := &View{Spec: s, State: state, Observed: state, Intent: i, Consent: c, Nodes: map[string]health.Node{}}
	if state.Cluster != nil {
		for _, n := range state.Cluster.Status.Nodes.Items {
			v.Nodes[n.Name] = n
		}
	}
	return v
}

// Without returns the view of a plan that leaves some hosts alone.
func (v *View) Without(hosts []string) *View {
	state := *v.State
	state.Hosts = maps.Clone(state.Hosts)
	for _, name := range hosts {
		delete(state.Hosts, name)
	}
	rest := *v
	rest.State = &state
	return &rest
}

// Stacked reports whether the control planes have the cluster's data in their own etcd.
func (v *View) Stacked() bool {
	if c := v.State.Cluster; c != nil && c.Config != nil {
		return c.Config.Etcd.External == nil && c.Config.Datastore == nil
	}
	return v.Spec.Stacked()
}

// HostNamed returns the zero value for a name that the file does not list.
func (v *View) HostNamed(name string) spec.Host {
	for _, h := range v.Spec.Hosts {
		if h.Name == name {
			return h
		}
	}
	return spec.Host{}
}

// Facts returns nil for a host that was not asked, or does not answer.
func (v *View) Facts(h spec.Host) *HostState { return v.State.Hosts[h.Name] }

// Silent reports whether a host was asked, but cannot be used.
func (v *View) Silent(h spec.Host) bool { return v.State.Silent[h.Name] != "" }

// Lost reports whether the user has given a host up.
func (v *View) Lost(h spec.Host) bool { return slices.Contains(v.Consent.Lost, h.Name) }

// Answering returns the hosts that answer, in the order of the roles.
func (v *View) Answering(roles ...spec.Role) (hosts []spec.Host) {
	for _, role := range roles {
		for _, h := range v.Spec.Hosts {
			if h.Role == role && v.Facts(h) != nil {
				hosts = append(hosts, h)
			}
		}
	}
	return hosts
}

// Present is Answering without the absent hosts.
func (v *View) Present(roles ...spec.Role) []spec.Host {
	return slices.DeleteFunc(v.Answering(roles...), func(h spec.Host) bool { return h.Absent })
}

// Known reports whether the cluster, or the etcd of the etcd hosts, lists a host now.
func (v *View) Known(h spec.Host) bool {
	if h.Role == spec.Etcd {
		return v.EtcdMember(h) != nil
	}
	_, isNode := v.Nodes[h.Name]
	return isNode || h.Role == spec.ControlPlane && v.State.Cluster != nil && Knows(v.State.Cluster.Status, h.Name)
}

// HostOfMember returns the host at a member's address, whatever the member's name.
func (v *View) HostOfMember(m health.Member) (spec.Host, bool) {
	i := slices.IndexFunc(v.Spec.Hosts, func(h spec.Host) bool { return h.Address.String() == m.Address })
	if i < 0 {
		return spec.Host{}, false
	}
	return v.Spec.Hosts[i], true
}

// EtcdMember returns the member of an etcd host. Other installers name it differently than the host.
func (v *View) EtcdMember(h spec.Host) *health.Member {
	var members []health.Member
	if v.State.Etcd != nil {
		members = v.State.Etcd.Members
	} else if h.Absent && v.State.Cluster != nil { // only hosts that hactl has set up report their etcd
		members = v.State.Cluster.Status.Etcd.Members
	}
	i := slices.IndexFunc(members, func(m health.Member) bool { return m.Address == h.Address.String() })
	if i < 0 {
		i = slices.IndexFunc(members, func(m health.Member) bool { return m.Name == h.Name })
	}
	if i < 0 {
		return nil
	}
	return &members[i]
}

// Now returns what the cluster reports, which is nothing before its creation.
func (v *View) Now() *Cluster {
	return cmp.Or(v.State.Cluster, &Cluster{Status: &health.Status{Report: &health.Report{}}})
}

// Gone reports whether the cluster still lists a host that is lost.
func (v *View) Gone(h spec.Host) bool {
	return v.Lost(h) && v.Known(h) && (v.Silent(h) || v.Facts(h).Bare())
}
