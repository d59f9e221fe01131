package vxlanguard

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// The variables of flannel's container. The DaemonSets of earlier releases lack some or all of them.
const (
	// SwitchVariable is "true", or else flannel's port stays open.
	SwitchVariable = "CLOSE_PUBLIC_VXLAN"
	// SendersVariable is Nodes or TriedNodes, followed by any further addresses, with commas between them.
	SendersVariable = "VXLAN_SENDERS"
	// RoutesVariable has Routes, and ServicesVariable the ranges of ClusterIPs.
	RoutesVariable   = "ROUTES_FROM"
	ServicesVariable = "SERVICE_NETWORKS"
)

// The values of SendersVariable.
const (
	// Nodes admits only the nodes, from the start.
	Nodes = "nodes"
	// TriedNodes does so on each node once the packets of all others have arrived from their own addresses. That
	// cannot cut a working cluster apart, even one with NAT between its nodes.
	TriedNodes = "tried-nodes"
)

// Routes says which machines outside the cluster may route to pods and ClusterIPs: NoRoutes, or their ranges with commas
// between them. The empty value means that nobody has chosen, so that a cluster with that value has no such rule.
type Routes string

// NoRoutes is the default of a new cluster.
const NoRoutes Routes = "none"

// ParseSource reads a range, or a single address.
func ParseSource(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if a, notOne := netip.ParseAddr(text); notOne == nil && a.Zone() == "" {
		p, err = a.Prefix(a.BitLen())
	}
	if err != nil || p.Addr().Is4In6() {
		return p, fmt.Errorf("%.60q is not an address or a range, such as 10.0.0.0/24", text)
	}
	if p != p.Masked() {
		return p, fmt.Errorf("%s could mean the range %s or the address %s", p, p.Masked(), p.Addr())
	}
	return p, nil
}

// RoutesFrom returns the same value for the same ranges in any order.
func RoutesFrom(sources []netip.Prefix) Routes {
	if len(sources) == 0 {
		return NoRoutes
	}
	var texts []string
	for _, p := range sources {
		texts = append(texts, p.String())
	}
	slices.Sort(texts)
	return Routes(strings.Join(slices.Compact(texts), ","))
}

// ParseRoutes reads the value of a flag or of RoutesVariable.
func ParseRoutes(text string) (Routes, error) {
	if r := Routes(text); r == "" || r == NoRoutes {
		return r, nil
	}
	var sources []netip.Prefix
	for word := range strings.SplitSeq(text, ",") {
		p, err := ParseSource(word)
		if err != nil {
			return "", err
		}
		sources = append(sources, p)
	}
	return RoutesFrom(sources), nil
}

// Sources returns the ranges.
func (r Routes) Sources() (sources []netip.Prefix) {
	for word := range strings.SplitSeq(string(r), ",") {
		if p, err := ParseSource(word); err == nil {
			sources = append(sources, p)
		}
	}
	return sources
}

// Settings are the values of the variables, "" for a missing one.
type Settings struct {
	Switch, Senders string
	Routes          Routes
}

// NewSettings returns what a new cluster gets.
func NewSettings() Settings { return Settings{Switch: "true", Senders: Nodes, Routes: NoRoutes} }

// Completed adds what cannot break a working cluster, and keeps each value that is set.
func (s Settings) Completed() Settings {
	if s.Switch == "" {
		s.Switch = "true"
	}
	if s.Senders == "" {
		s.Senders = TriedNodes
	}
	return s
}

// HasUnknownSenders reports whether Senders has a value with which the script admits everyone, though Switch is on.
func (s Settings) HasUnknownSenders() bool {
	first, _, _ := strings.Cut(s.Senders, ",")
	return s.Switch == "true" && s.Senders != "" && first != Nodes && first != TriedNodes
}

// Lists reports whether an address is among the further ones of Senders.
func (s Settings) Lists(sender netip.Addr) bool {
	for word := range strings.SplitSeq(s.Senders, ",") {
		if source, err := ParseSource(strings.TrimSpace(word)); err == nil && source.Contains(sender) {
			return true
		}
	}
	return false
}

func (s *Settings) set(variable, value string) {
	switch variable {
	case SwitchVariable:
		s.Switch = value
	case SendersVariable:
		s.Senders = value
	case RoutesVariable:
		s.Routes = Routes(value)
	}
}

// SettingsOf returns the settings of flannel's pods.
func SettingsOf(pod *corev1.PodSpec) (s Settings) {
	if len(pod.Containers) == 0 {
		return s
	}
	for _, v := range pod.Containers[0].Env {
		s.set(v.Name, v.Value)
	}
	return s
}
