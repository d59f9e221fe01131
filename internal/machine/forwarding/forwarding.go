// Package forwarding decides which kernel settings a node needs to forward its pods' packets.
package forwarding

import (
	"context"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/port/host"
)

// The settings, as paths below /proc/sys. Turning on net/ipv6/conf/all/forwarding turns on IPv6, too.
const (
	IPv4 = "net/ipv4/ip_forward"
	IPv6 = "net/ipv6/conf/default/forwarding"
)

// Needed returns a setting for each IP version among the known addresses of a node and its pods.
func Needed(addresses ...netip.Addr) (keys []string) {
	if slices.ContainsFunc(addresses, netip.Addr.Is4) {
		keys = append(keys, IPv4)
	}
	if slices.ContainsFunc(addresses, netip.Addr.Is6) {
		keys = append(keys, IPv6)
	}
	return keys
}

// IsOff is false for a setting that cannot be read.
func IsOff(ctx context.Context, files host.Files, key string) (bool, error) {
	value, err := linux.ReadSysctl(ctx, files, key)
	return err == nil && value == "0", err
}
