// Package vrrp keeps the VRRP groups of a network apart: it chooses the ID of a new group, and finds
// another group that has the same one, or an address outside the network. It sends nothing.
package vrrp

import (
	"hash/fnv"
	"math"
	"net/netip"
	"regexp"
	"strconv"

	"github.com/hactl/hactl/config"
)

// ConfigFile is Keepalived's.
const ConfigFile = "/etc/keepalived/keepalived.conf"

// Group is the hosts that share a virtual address.
type Group struct {
	ID      int
	Address netip.Addr
}

// DeriveID returns the ID of a new group. The host addresses of one /24, or /120, get different IDs, and
// none gets config.DefaultRouterID, which older clusters and many other installations have.
func DeriveID(address netip.Addr) int {
	const choices = 254
	bytes := address.Unmap().AsSlice()
	if len(bytes) == 0 {
		return 0
	}
	// A wider network has the same last byte several times, so each /24 begins at another ID.
	network := fnv.New32a()
	network.Write(bytes[:len(bytes)-1])
	id := 1 + int((network.Sum32()%choices+uint32(bytes[len(bytes)-1]))%choices)
	if id >= config.DefaultRouterID {
		id++
	}
	return id
}

// Complete returns a copy of the given settings that has an ID: the given one, or else that of the
// load balancer which the cluster has now, or else a derived one. It returns nil for nil.
func Complete(given, present *config.LoadBalancer) *config.LoadBalancer {
	if given == nil {
		return nil
	}
	lb := *given
	switch {
	case lb.RouterID != 0:
	case present != nil:
		lb.RouterID = present.RouterID
	default:
		lb.RouterID = DeriveID(lb.VirtualIP)
	}
	return &lb
}

var (
	configuredID      = regexp.MustCompile(`(?m)^\s*virtual_router_id\s+(\d{1,3})\s`)
	configuredRank    = regexp.MustCompile(`(?m)^\s*priority\s+(\d{1,3})\s`)
	configuredAddress = regexp.MustCompile(`virtual_ipaddress \{\s*([0-9a-fA-F.:]+)`)
)

// Configured returns the first group of a keepalived.conf. What the file does not show is zero.
func Configured(file []byte) (g Group) {
	if id := configuredID.FindSubmatch(file); id != nil {
		g.ID, _ = strconv.Atoi(string(id[1]))
	}
	if address := configuredAddress.FindSubmatch(file); address != nil {
		g.Address, _ = netip.ParseAddr(string(address[1]))
	}
	return g
}

// ConfiguredPriority returns the first priority in a keepalived.conf, or else the highest that exists.
func ConfiguredPriority(file []byte) int {
	found := configuredRank.FindSubmatch(file)
	if found == nil {
		return math.MaxUint8
	}
	priority, _ := strconv.Atoi(string(found[1]))
	return priority
}
