package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Sizes of networks (kubeadm v1.37, constants/constants.go and
// apis/kubeadm/validation).
const (
	minServiceBits  = 4  // the smallest range with 10 addresses
	maxServiceBits  = 20 // the largest range that kubeadm accepts
	minPodBits      = 4  // the smallest range with 14 addresses
	maxNodeBits     = 16 // kube-controller-manager assigns at most 65536 node ranges
	nodeMask4       = 24 // its default size of a node's range
	nodeMask6       = 64
	haNodes         = 3 // with a control-plane endpoint, a cluster has at least this many nodes
	servicePath     = "networking.serviceSubnet"
	podPath         = "networking.podSubnet"
	chooseOtherFix  = "choose ranges that do not overlap"
	nodeMaskSizeArg = "node-cidr-mask-size"
)

func (v *validator) networking(c *Cluster) {
	n := c.Networking
	v.subnets(servicePath, n.ServiceSubnets)
	v.subnets(podPath, n.PodSubnets)
	for _, p := range n.ServiceSubnets {
		bits := p.Addr().BitLen() - p.Bits()
		if bits < minServiceBits {
			v.add(servicePath, "use a larger range, such as 10.96.0.0/12", "%s has only %d addresses", p, 1<<bits)
		}
	}
	for _, pod := range n.PodSubnets {
		for _, service := range n.ServiceSubnets {
			if pod.Overlaps(service) && service.Bits() <= pod.Bits() && c.allocatesNodeRanges() {
				v.add(podPath, chooseOtherFix, "%s is in the service subnet %s, so that no range is left for a node", pod, service)
			}
		}
		v.podSubnet(c, pod)
	}
	for i, s := range c.Kubelet.ClusterDNS {
		if _, err := netip.ParseAddr(s); err != nil {
			v.add(fmt.Sprintf(kubeletPath+"clusterDNS[%d]", i), "", "expected an IP address, got %q", s)
		}
	}
	if len(validation.IsDNS1123Subdomain(n.DNSDomain)) > 0 {
		v.add("networking.dnsDomain", nameFix, "%q is not a DNS domain", n.DNSDomain)
	}
}

func (v *validator) podSubnet(c *Cluster, pod netip.Prefix) {
	if bits := pod.Addr().BitLen() - pod.Bits(); bits < minPodBits {
		v.add(podPath, "use a larger range, such as 10.244.0.0/16", "%s has only %d addresses", pod, 1<<bits)
		return
	}
	if !c.allocatesNodeRanges() {
		return
	}
	mask, err := c.nodeMask(pod.Addr())
	if err != nil {
		v.add("controllerManager.extraArgs", "", "%s", err)
		return
	}
	switch nodeBits := mask - pod.Bits(); {
	case nodeBits < 0:
		v.add(podPath, "use a larger range, or smaller node ranges with "+c.maskArg(pod.Addr()),
			"%s is smaller than the /%d that each node gets", pod, mask)
	case nodeBits > maxNodeBits:
		v.add(podPath, "use a smaller range, or larger node ranges with "+c.maskArg(pod.Addr()),
			"%s holds 2^%d node ranges of /%d; kube-controller-manager assigns at most 2^%d", pod, nodeBits, mask, maxNodeBits)
	}
}

// familyMaskArg returns the argument that sizes the nodes' ranges in the IP family of a. Unlike the
// argument without a family, it is also valid with two pod subnets.
func familyMaskArg(a netip.Addr) string {
	if a.Is6() {
		return nodeMaskSizeArg + "-ipv6"
	}
	return nodeMaskSizeArg + "-ipv4"
}

// maskArg returns the argument to advise. The controller manager refuses one with a family beside one without.
func (c *Cluster) maskArg(a netip.Addr) string {
	if _, given := LastArg(c.ControllerManager.ExtraArgs, nodeMaskSizeArg); given && len(c.Networking.PodSubnets) == 1 {
		return nodeMaskSizeArg
	}
	return familyMaskArg(a)
}

// nodeMask returns the prefix length of each node's range in the pod subnet of
// the IP family of a.
func (c *Cluster) nodeMask(a netip.Addr) (int, error) {
	mask := nodeMask4
	if a.Is6() {
		mask = nodeMask6
	}
	arg, ok := LastArg(c.ControllerManager.ExtraArgs, familyMaskArg(a))
	if !ok && len(c.Networking.PodSubnets) == 1 {
		arg, _ = LastArg(c.ControllerManager.ExtraArgs, nodeMaskSizeArg)
	}
	if arg.Value == "" {
		return mask, nil
	}
	n, err := strconv.Atoi(arg.Value)
	if err != nil || n < 0 || n > a.BitLen() {
		return 0, fmt.Errorf("%s: %q is not the length of a prefix", arg.Name, arg.Value)
	}
	return n, nil
}

func (c *Cluster) allocatesNodeRanges() bool {
	a, _ := LastArg(c.ControllerManager.ExtraArgs, "allocate-node-cidrs")
	return a.Value != "false"
}

// NodeCapacity returns how many nodes can get a range of each pod subnet, 0 if
// this is not limited: without a pod subnet, or if nodes do not get ranges of it.
func (c *Cluster) NodeCapacity() int {
	least := 0
	if !c.allocatesNodeRanges() {
		return 0
	}
	for _, pod := range c.Networking.PodSubnets {
		mask, err := c.nodeMask(pod.Addr())
		if bits := mask - pod.Bits(); err == nil && bits >= 0 && bits <= maxNodeBits && (least == 0 || 1<<bits < least) {
			least = 1 << bits
		}
	}
	return least
}

func (v *validator) subnets(path string, list []netip.Prefix) {
	if len(list) > 2 || (len(list) == 2 && list[0].Addr().Is4() == list[1].Addr().Is4()) {
		v.add(path, "", "must be one range, or one IPv4 and one IPv6 range, not %s", Join(list))
	}
}

// networkWarnings reports ranges that overlap, also with addresses of machines,
// which pods then may not reach. The node IPAM controller leaves the service subnet
// out of the pod subnet (kubernetes v1.37, pkg/controller/nodeipam/ipam/range_allocator.go).
func (v *validator) networkWarnings(c *Cluster) {
	n := c.Networking
	for _, pod := range n.PodSubnets {
		for _, service := range n.ServiceSubnets {
			if pod.Overlaps(service) {
				v.add(podPath, chooseOtherFix, "%s overlaps the service subnet %s", pod, service)
			}
		}
		v.maxPodsWarning(c, pod)
	}
	for _, p := range n.ServiceSubnets {
		if bits := p.Addr().BitLen() - p.Bits(); bits > maxServiceBits {
			v.add(servicePath, fmt.Sprintf("use a range of /%d or smaller if you also use kubeadm", p.Addr().BitLen()-maxServiceBits),
				"%s is larger than kubeadm accepts", p)
		}
	}
	for i, s := range c.Kubelet.ClusterDNS {
		a, err := netip.ParseAddr(s)
		if _, ok := containing(n.ServiceSubnets, a); err != nil || ok {
			continue
		}
		if p, ok := containing(n.PodSubnets, a); ok {
			v.add(fmt.Sprintf(kubeletPath+"clusterDNS[%d]", i), "use an address of the service subnet, such as "+c.DNSAddress().String(), "%s is in the pod subnet %s", a, p)
		}
	}
}

// maxPodsWarning reports kubelets that accept more pods than their ranges have addresses.
func (v *validator) maxPodsWarning(c *Cluster, pod netip.Prefix) {
	mask, err := c.nodeMask(pod.Addr())
	if err != nil || !c.allocatesNodeRanges() {
		return
	}
	if addresses, lacks := c.LacksPodAddresses(netip.PrefixFrom(pod.Addr(), mask)); lacks {
		fix := fmt.Sprintf("set maxPods: %d, or give new Nodes larger ranges with %s; existing Nodes keep theirs", addresses, c.maskArg(pod.Addr()))
		v.add(kubeletPath+"maxPods", fix, "a node accepts more pods than the %d addresses of its /%d in %s", addresses, mask, pod)
	}
}

// LacksPodAddresses reports whether a node with that range has fewer addresses for pods than maxPods, and how many.
func (c *Cluster) LacksPodAddresses(nodeRange netip.Prefix) (addresses int, lacks bool) {
	const defaultMaxPods, reserved, plentyBits = 110, 3, 30 // reserved are the network, the gateway and the broadcast
	addresses = max(0, 1<<min(nodeRange.Addr().BitLen()-nodeRange.Bits(), plentyBits)-reserved)
	return addresses, addresses < int(cmp.Or(c.Kubelet.MaxPods, defaultMaxPods))
}

func containing(list []netip.Prefix, a netip.Addr) (netip.Prefix, bool) {
	for _, p := range list {
		if p.Contains(a) {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

func (v *validator) local(path string, e Endpoint) {
	if a := e.Address; a.IsValid() && (a.IsLoopback() || a.IsMulticast() || a.IsLinkLocalUnicast()) {
		v.add(path+".advertiseAddress", "use the address at which the other nodes reach the host", "%s cannot be reached by other nodes", a)
	}
}

func (v *validator) sans(field string, list []string) {
	for i, s := range list {
		at := fmt.Sprintf("%s[%d]", field, i)
		if a, err := netip.ParseAddr(s); err == nil {
			if a.Zone() != "" {
				v.add(at, "write "+a.WithZone("").String(), "%q has a zone, which a certificate cannot hold", s)
			}
			continue
		}
		wildcard := strings.HasPrefix(s, "*.")
		switch {
		case len(validation.IsDNS1123Subdomain(s)) == 0:
		case wildcard && len(validation.IsWildcardDNS1123Subdomain(s)) == 0:
		default:
			v.add(at, sanFix(s), "%q is neither an IP address nor a DNS name", s)
		}
	}
}

func sanFix(s string) string {
	if u, err := url.Parse(s); err == nil && u.Scheme != "" && u.Hostname() != "" {
		return "write " + u.Hostname()
	}
	if hp, err := ParseHostPort(s); err == nil && hp.Port != 0 {
		return "remove the port: " + hp.Host
	}
	if _, err := netip.ParsePrefix(s); err == nil {
		return "a certificate contains addresses, not ranges"
	}
	if lower := strings.ToLower(s); len(validation.IsDNS1123Subdomain(lower)) == 0 {
		return "write it in lower case: " + lower
	}
	return ""
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
