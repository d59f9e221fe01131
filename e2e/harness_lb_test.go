//go:build linux && e2e

package e2e

import (
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/e2e/nodes"
)

// withBalancerPort adds the port that hactl cluster new, the examples and the manual give a virtual address.
func withBalancerPort(host string) string {
	return config.HostPort{Host: host, Port: config.BalancerPort}.String()
}

// virtualEndpoint returns the endpoint of a cluster whose control planes hold the lab's spare address.
func virtualEndpoint() string { return withBalancerPort(nodes.SpareAddress.String()) }
