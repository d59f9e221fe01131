package ranges

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// table is the output of ip, or "" for a machine without it.
type table string

func (t table) Probe(context.Context, ...string) ([]byte, error) {
	if t == "" {
		return nil, exec.ErrNotFound
	}
	return []byte(t), nil
}

const ordinary = `default via 10.0.0.1 dev eth0 proto dhcp src 10.0.0.11 metric 100
10.0.0.0/24 dev eth0 proto kernel scope link src 10.0.0.11
local 10.0.0.11 dev eth0 table local proto kernel scope host src 10.0.0.11
broadcast 10.0.0.255 dev eth0 table local proto kernel scope link src 10.0.0.11
local 127.0.0.0/8 dev lo table local proto kernel scope host src 127.0.0.1
fe80::/64 dev eth0 proto kernel metric 256 pref medium
multicast ff00::/8 dev eth0 table local proto kernel metric 256 pref medium

`

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

func summary(conflicts []Conflict) (list []string) {
	for _, c := range conflicts {
		list = append(list, fmt.Sprintf("%s; %s", strings.TrimPrefix(c.What(), "networking."), c.Free))
	}
	return list
}

func TestCompareWithANode(t *testing.T) {
	const toNeighbor = "10.244.1.0/24 via 10.0.0.12 dev eth0"
	const inPods = "podSubnet 10.244.0.0/16 contains the route "
	for name, c := range map[string]struct {
		routes        string
		hasPodNetwork bool
		want          []string
	}{
		"Ordinary": {},
		"VPN": {
			routes: "10.244.0.0/20 via 172.27.0.1 dev tun0", hasPodNetwork: true,
			want: []string{inPods + "10.244.0.0/20 via 172.27.0.1 dev tun0; 10.42.0.0/16"},
		},
		"WholeRange": {routes: "10.244.0.0/16 dev wg0 scope link", want: []string{inPods + "10.244.0.0/16 dev wg0; 10.42.0.0/16"}},
		"Address": {
			routes: "10.100.0.0/24 dev eth1 proto kernel\nlocal 10.100.0.7 dev eth1 table local\n10.42.7.0/24 dev eth2",
			want:   []string{"serviceSubnet 10.96.0.0/12 contains the address 10.100.0.7 of eth1; 10.43.0.0/16"},
		},
		"Wider": {
			routes: "10.0.0.0/8 via 172.27.0.1 dev tun0 table 52\nthrow 10.244.0.0/24 table 52",
			want: []string{
				"podSubnet 10.244.0.0/16 lies within the route 10.0.0.0/8 via 172.27.0.1 dev tun0 table 52; 172.20.0.0/16",
				"serviceSubnet 10.96.0.0/12 lies within the route 10.0.0.0/8 via 172.27.0.1 dev tun0 table 52; 172.21.0.0/16",
			},
		},
		"EverythingIsRouted": {
			routes: "10.0.0.0/8 dev tun0\n172.16.0.0/12 dev tun0\n100.64.0.0/10 dev tun0\n10.244.3.4 dev tun0",
			want: []string{
				inPods + "10.244.3.4/32 dev tun0; 10.42.0.0/16",
				"serviceSubnet 10.96.0.0/12 lies within the route 10.0.0.0/8 dev tun0; invalid Prefix",
			},
		},
		"HalvesOfTheDefault": {routes: "0.0.0.0/1 via 172.27.0.1 dev tun0\n128.0.0.0/1 via 172.27.0.1 dev tun0"},
		"IPv6": {
			routes: "fd00:10:244:7::/64 via fd77::1 dev wg0 metric 1024 pref medium",
			want:   []string{"podSubnet fd00:10:244::/56 contains the route fd00:10:244:7::/64 via fd77::1 dev wg0; fd42:10:244::/56"},
		},
		"DevicesOfACluster": {routes: `10.244.0.0/24 dev cni0 proto kernel
			local 10.244.0.1 dev cni0 table local
			10.244.1.0/24 via 10.244.1.0 dev flannel.1 onlink
			10.244.0.5 dev cali0123456789a scope link
			10.244.2.0/26 via 10.244.2.0 dev vxlan.calico onlink
			10.244.3.0/24 via 10.244.0.9 dev cilium_host
			local 10.96.0.1 dev kube-ipvs0 table local`},
		"PodNetworkWithoutATunnel":   {routes: toNeighbor + "\nblackhole 10.244.0.0/26 proto bird", hasPodNetwork: true},
		"NeighborWithoutAPodNetwork": {routes: toNeighbor, want: []string{inPods + toNeighbor + "; 10.42.0.0/16"}},
		"GatewayAfterAReset": {
			routes: "10.244.0.0/20 via 10.0.0.254 dev eth0", hasPodNetwork: true,
			want: []string{inPods + "10.244.0.0/20 via 10.0.0.254 dev eth0; 10.42.0.0/16"},
		},
		"RouterBesideAPodNetwork": {
			routes: "10.244.1.0/24 via 10.0.0.1 dev eth0", hasPodNetwork: true,
			want: []string{inPods + "10.244.1.0/24 via 10.0.0.1 dev eth0; 10.42.0.0/16"},
		},
	} {
		s := Set{Pods: prefixes("10.244.0.0/16", "fd00:10:244::/56"), Services: prefixes("10.96.0.0/12")}
		n := Node{Address: netip.MustParseAddr("10.0.0.11"), HasPodNetwork: c.hasPodNetwork}
		n.Routes = Read(t.Context(), table(ordinary+c.routes), nil)
		if diff := cmp.Diff(c.want, summary(s.Compare(s.UsesOf(n)))); diff != "" {
			t.Errorf("%s: -want +got\n%s", name, diff)
		}
	}
}

func TestAMachineWithoutIPHasItsNetworks(t *testing.T) {
	s := Set{Pods: prefixes("10.244.0.0/16"), Services: prefixes("10.96.0.0/12")}
	routes := Read(t.Context(), table(""), prefixes("127.0.0.1/8", "10.100.0.7/8"))
	want := []string{
		"podSubnet 10.244.0.0/16 lies within the route 10.0.0.0/8; 172.20.0.0/16",
		"serviceSubnet 10.96.0.0/12 contains the address 10.100.0.7 of an interface; 172.21.0.0/16",
	}
	if diff := cmp.Diff(want, summary(s.Compare(s.UsesOf(Node{Routes: routes})))); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestAFullTableKeepsItsPrivateRoutes(t *testing.T) {
	var full strings.Builder
	for i := range 2 * maxRoutes {
		fmt.Fprintf(&full, "11.%d.%d.0/24 via 10.0.0.1 dev eth0\n", i/256, i%256)
	}
	routes := Read(t.Context(), table(full.String()+"10.244.0.0/20 dev tun0"), nil)
	if len(routes) != maxRoutes || routes[0].Device != "tun0" {
		t.Errorf("got %d routes, the first of them %v", len(routes), routes[0])
	}
}

func TestChoose(t *testing.T) {
	for addresses, want := range map[string]string{
		"10.0.0.11":                       "10.244.0.0/16 10.96.0.0/12",
		"10.100.1.11":                     "10.244.0.0/16 10.42.0.0/16",
		"10.244.1.11":                     "10.42.0.0/16 10.96.0.0/12",
		"10.244.1.11 10.96.0.9 10.42.0.1": "10.43.0.0/16 10.44.0.0/16",
		"fd00::1":                         "fd00:10:244::/56 fd00:10:96::/112",
		"fd00:10:244::1 fd00:10:96::1":    "fd42:10:244::/56 fd42:10:96::/112",
	} {
		var uses []Use
		for text := range strings.FieldsSeq(addresses) {
			uses = append(uses, Address(netip.MustParseAddr(text), "a host"))
		}
		pods, services := Choose(uses[0].Prefix.Addr(), uses)
		if got := pods.String() + " " + services.String(); got != want {
			t.Errorf("%s: got %s, want %s", addresses, got, want)
		}
	}
}

func TestAFreePodRangeKeepsItsSize(t *testing.T) {
	uses := []Use{Address(netip.MustParseAddr("10.0.0.11"), "a host")}
	for given, want := range map[string]string{"10.0.0.0/12": "10.48.0.0/12", "10.0.0.0/22": "10.42.0.0/22", "10.0.0.0/8": "172.20.0.0/16"} {
		if got := (Set{Pods: prefixes(given)}).Compare(uses)[0].Free.String(); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}

func TestRouteToNamesWhatTakesAPodsTraffic(t *testing.T) {
	const flannel = ordinary + "10.244.1.0/24 via 10.244.1.0 dev flannel.1 onlink\n"
	pod := netip.MustParseAddr("10.244.1.5")
	if r, found := RouteTo(pod, Read(t.Context(), table(flannel), nil)); found {
		t.Errorf("without a VPN: %s", Describe(r))
	}
	const vpn = "10.0.0.0/8 via 172.27.0.1 dev tun0 table 52"
	if r, _ := RouteTo(pod, Read(t.Context(), table(flannel+vpn), nil)); Describe(r) != "the route "+vpn {
		t.Errorf("with a VPN: %s", Describe(r))
	}
}
