package ranges

import (
	"cmp"
	"context"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
)

const (
	readLimit = 10 * time.Second
	// maxRoutes keeps the facts of a router with a full table small.
	maxRoutes = 2000
)

// Prober runs a program that changes nothing.
type Prober interface {
	Probe(ctx context.Context, argv ...string) ([]byte, error)
}

// Read returns the addresses and then the routes of all tables, without those on the devices of a pod network or
// kube-proxy. Of too many routes, it keeps the private ones. A machine without ip has only its networks.
func Read(ctx context.Context, machine Prober, networks []netip.Prefix) (list []Route) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	out, err := machine.Probe(ctx, "ip", "-o", "route", "show", "table", "all")
	if err != nil {
		for _, n := range networks {
			list = append(list, Route{To: single(n.Addr()), Type: LocalRoute}, Route{To: n.Masked()})
		}
	}
	for line := range strings.Lines(string(out)) {
		if r, ok := parse(strings.Fields(line)); ok {
			list = append(list, r)
		}
	}
	list = slices.DeleteFunc(list, func(r Route) bool {
		leadsNowhere := !isDefault(r) && !r.To.Addr().IsGlobalUnicast()
		return leadsNowhere || clusterDevice.MatchString(r.Device)
	})
	slices.SortStableFunc(list, func(a, b Route) int { return rank(a) - rank(b) })
	return list[:min(len(list), maxRoutes)]
}

// clusterDevice matches the devices of flannel, Calico, Cilium, kube-router, Antrea, OVN, Weave, the CNI
// plugins, kube-proxy and a node's DNS cache.
var clusterDevice = regexp.MustCompile(`^(cni0|flannel.*|(cali|lxc|veth)[0-9a-f]{8,}|tunl0|(vxlan|wireguard|wg)(-v6)?\.cali(co)?|` +
	`cilium_.*|lxc_health|kube-.*|antrea-.*|ovn0|ovn-k8s-.*|weave|nodelocaldns)$`)

func rank(r Route) int {
	switch {
	case r.Type == LocalRoute:
		return 0
	case isDefault(r), r.To.Addr().IsPrivate():
		return 1
	}
	return 2
}

// isDefault also recognizes the two halves with which VPN clients replace the default route.
func isDefault(r Route) bool { return r.To.Bits() <= 1 }

// parse reads a line of ip-route(8), such as "10.8.0.0/16 via 172.27.0.1 dev tun0 table 52". It fails for
// the types that claim no address, such as broadcast and throw.
func parse(words []string) (r Route, ok bool) {
	if len(words) > 0 && slices.Contains([]string{LocalRoute, "blackhole", "unreachable", "prohibit"}, words[0]) {
		r.Type = words[0]
		words = words[1:]
	}
	if len(words) == 0 {
		return r, false
	}
	r.To, _ = netip.ParsePrefix(strings.Replace(words[0], "default", "0.0.0.0/0", 1)) // it may be one address
	if address, err := netip.ParseAddr(words[0]); err == nil {
		r.To = single(address)
	}
	r.Via, _ = netip.ParseAddr(after(words, "via")) // a route may have no gateway
	r.Device = after(words, "dev")
	if r.Type != LocalRoute {
		r.Table = after(words, "table")
	}
	return r, r.To.IsValid()
}

func after(words []string, key string) string {
	if i := slices.Index(words[:len(words)-1], key); i >= 0 {
		return words[i+1]
	}
	return ""
}

// Describe names a route in a sentence, with the words that ip-route(8) prints for it.
func Describe(r Route) string {
	if r.Type == LocalRoute && r.To.IsSingleIP() {
		return textfile.Foreign(Address(r.To.Addr(), cmp.Or(r.Device, "an interface")).What)
	}
	text := strings.TrimSpace(r.Type + " " + r.To.String())
	if r.Via.IsValid() {
		text += " via " + r.Via.String()
	}
	if r.Device != "" {
		text += " dev " + r.Device
	}
	if r.Table != "" {
		text += " table " + r.Table
	}
	return "the route " + textfile.Foreign(text)
}

// RouteTo returns the narrowest route that has an address, apart from default routes.
func RouteTo(a netip.Addr, routes []Route) (best Route, found bool) {
	for _, r := range routes {
		if r.To.Contains(a) && !isDefault(r) && r.To.Bits() > best.To.Bits() {
			best = r
		}
	}
	return best, best.To.IsValid()
}

// Node is what is known of the network of a machine that is to run pods.
type Node struct {
	// Address is the one at which the other nodes reach it.
	Address netip.Addr
	Routes  []Route
	// HasPodNetwork says that it has a CNI configuration.
	HasPodNetwork bool
}

// UsesOf returns the addresses and routes of a node, without default routes and the routes of its pod network.
func (s Set) UsesOf(n Node) (list []Use) {
	isOfPodNetwork := s.podRoutesOf(n)
	for _, r := range n.Routes {
		if !isDefault(r) && !isOfPodNetwork(r) {
			list = append(list, Use{Prefix: r.To, What: Describe(r)})
		}
	}
	return list
}

// podRoutesOf returns a test for the routes that pod networks without a tunnel make, which have no device of their
// own. Each has one node's part of the pod range, and drops packets or leads to a neighbor that is not the router.
func (s Set) podRoutesOf(n Node) func(Route) bool {
	var device string
	var routers []netip.Addr
	for _, r := range n.Routes {
		switch {
		case r.Type == LocalRoute && r.To == single(n.Address):
			device = r.Device
		case isDefault(r):
			routers = append(routers, r.Via)
		}
	}
	return func(r Route) bool {
		isPart := slices.ContainsFunc(s.Pods, func(p netip.Prefix) bool { return contains(p, r.To) && p.Bits() < r.To.Bits() })
		leadsToNeighbor := r.Via.IsValid() && r.Device == device && !slices.Contains(routers, r.Via)
		isOfANode := isPart && fitsANode(r.To)
		return n.HasPodNetwork && isOfANode && (leadsToNeighbor || r.Type == "blackhole")
	}
}

// fitsANode reports whether a network is small enough to be one node's. A reset leaves the CNI configuration, which
// must not hide the route to a VPN's gateway in the same network.
func fitsANode(p netip.Prefix) bool {
	const widest4, widest6 = 22, 64
	if p.Addr().Is4() {
		return p.Bits() >= widest4
	}
	return p.Bits() >= widest6
}
