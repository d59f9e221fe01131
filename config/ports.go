package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// BalancerPort is the port that hactl proposes for a virtual address on the control planes. The API servers
// have 6443 there, and applications in the hosts' network often take 8443.
const BalancerPort = 16443

// PortList is a set of TCP ports, written in ascending order with commas: "6443,8443". Unlike a slice, it
// leaves a configuration comparable.
type PortList string

// ParsePortList parses ports that are separated by commas. "" is the empty list.
func ParsePortList(s string) (PortList, error) {
	if s == "" {
		return "", nil
	}
	var list PortList
	for word := range strings.SplitSeq(s, ",") {
		port, err := strconv.ParseUint(strings.TrimSpace(word), 10, 16)
		if err != nil || port == 0 {
			return "", fmt.Errorf("%.40q is not a port from 1 to 65535", word)
		}
		list = list.With(uint16(port))
	}
	return list, nil
}

// Ports returns the ports in ascending order.
func (l PortList) Ports() (ports []uint16) {
	for word := range strings.SplitSeq(string(l), ",") {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// With returns the list with further ports. It ignores 0.
func (l PortList) With(ports ...uint16) PortList {
	var words []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(append(l.Ports(), ports...)))) {
		if port != 0 {
			words = append(words, strconv.Itoa(int(port)))
		}
	}
	return PortList(strings.Join(words, ","))
}

// Without returns the list without a port.
func (l PortList) Without(port uint16) PortList {
	return PortList("").With(slices.DeleteFunc(l.Ports(), func(p uint16) bool { return p == port })...)
}

// OtherPorts returns the ports that hactl's load balancers serve besides the endpoint's.
func (h HighAvailability) OtherPorts(endpointPort uint16) PortList {
	return h.PreviousPorts.With(h.NextPort).Without(endpointPort)
}

// PortsKeptFrom returns the PreviousPorts of a cluster that gets c in place of the configuration before. An
// endpoint without a port has apiPort.
func (c *Cluster) PortsKeptFrom(before *Cluster, apiPort uint16) PortList {
	// The control planes have never served the old ports, and their API servers may have one of them.
	startsOnControlPlanes := c.LoadBalancer != nil && before.LoadBalancer == nil
	old := cmp.Or(before.ControlPlaneEndpoint.Port, apiPort)
	switch {
	case startsOnControlPlanes, before.ControlPlaneEndpoint.IsZero():
		return ""
	case old == cmp.Or(c.ControlPlaneEndpoint.Port, apiPort):
		return before.PreviousPorts
	}
	return before.PreviousPorts.With(old)
}

// otherPorts refuses the API server's own port on a control plane with a load balancer.
func (v *validator) otherPorts(c *Init) {
	const taken = "has the port of the API server (%d), where HAProxy cannot listen on the same machine"
	if slices.Contains(c.Cluster.PreviousPorts.Ports(), c.Local.Port) {
		v.add("previousPorts", "remove that port", taken, c.Local.Port)
	}
	if next := c.Cluster.NextPort; next != 0 && next == c.Local.Port {
		v.add("nextPort", "remove it", taken, c.Local.Port)
	}
}
