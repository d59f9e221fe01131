package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// part is something of a machine that status can see failing.
type part int

const (
	partKubelet part = iota
	partPods
	partDatastore
	partAPIServer
	partNode // the condition Ready
)

// brokenBy reports whether damage keeps this part of its host from working.
func (p part) brokenBy(d nodeinfo.Damage) bool {
	if d.Kind == nodeinfo.KindMachine || d.Kind == nodeinfo.KindAddress {
		return true
	}
	switch p {
	case partKubelet:
		return breaks(d, config.KubeletUnit)
	case partPods:
		return breaks(d, nodeinfo.AnyPod) || d.Kind == nodeinfo.KindPodNetwork || d.Kind == nodeinfo.KindLeases
	case partDatastore:
		return breaks(d, nodeinfo.AnyPod, etcdPod, "hactl-etcd.service", nodefiles.KineUnit)
	case partAPIServer:
		return breaks(d, apiServerPod) || partDatastore.brokenBy(d)
	}
	// The kubelet of a control plane reports to its own API server.
	return partKubelet.brokenBy(d) || partAPIServer.brokenBy(d)
}

func breaks(d nodeinfo.Damage, names ...string) bool {
	return !d.Latent && slices.ContainsFunc(names, func(name string) bool { return slices.Contains(d.Breaks, name) })
}

// repeats reports whether a finding is about the damaged thing itself.
func (s *Status) repeats(f faults.Finding, d nodeinfo.Damage) bool {
	if s.Report == nil || d.Node != "" && d.Node != cmp.Or(f.Node, s.Node) {
		return false
	}
	switch d.Kind {
	case nodeinfo.KindNode:
		return f.Code == faults.RoleLost
	case nodeinfo.KindAddress:
		return f.Code == faults.AddressLost
	}
	return f.Thing != "" && f.Thing == d.Thing
}

// follows reports whether the damage explains all of a finding.
func (s *Status) follows(f faults.Finding) bool {
	if s.Report == nil {
		return false
	}
	switch f.Code {
	case faults.MachineDown:
		t := s.troubles()[f.Node]
		return t != nil && !slices.ContainsFunc(t.parts, func(p part) bool { return !s.isBroken(f.Node, p) })
	case faults.KubeletDown:
		return s.isBroken(f.Node, partKubelet)
	case faults.PodsFailing:
		return s.isBroken(f.Node, partPods)
	case faults.ComponentFailing:
		breaksIt := func(d nodeinfo.Damage) bool { return d.Node == f.Node && breaks(d, f.Thing) }
		return s.isBroken(f.Node, partAPIServer) || slices.ContainsFunc(s.Damage, breaksIt)
	case faults.DatastoreDown:
		return s.isBroken(s.Node, partDatastore)
	case faults.APIDown, faults.EndpointDown:
		return s.isBroken(s.Node, partAPIServer) || slices.ContainsFunc(s.Damage, s.cutsOff)
	case faults.APIForbidden:
		return slices.ContainsFunc(s.Damage, func(d nodeinfo.Damage) bool {
			kind, _, _ := strings.Cut(d.Thing, " ")
			return d.Kind == nodeinfo.KindObject && kind == "ClusterRoleBinding" && d.Addon == ""
		})
	}
	return false
}

func (s *Status) isBroken(node string, p part) bool {
	return node != "" && slices.ContainsFunc(s.Damage, func(d nodeinfo.Damage) bool { return d.Node == node && p.brokenBy(d) })
}

// cutsOff reports whether damage keeps this node from API servers that work. A worker's word does not count.
func (s *Status) cutsOff(d nodeinfo.Damage) bool {
	if d.Node == s.Node && d.Thing == nodefiles.Conf("admin.conf") {
		return d.Condition != nodeinfo.WrongMode
	}
	ofWorker := slices.ContainsFunc(s.Nodes.Items, func(n Node) bool { return n.Name == d.Node && !n.ControlPlane() })
	return !ofWorker && breaks(d, "haproxy.service", "nginx.service", "keepalived.service")
}
