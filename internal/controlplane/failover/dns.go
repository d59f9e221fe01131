package failover

import (
	"cmp"
	"fmt"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

const (
	// DNSName is that of the DaemonSet with a DNS pod for each node, and DNSPhase that of the addon's phase.
	DNSName  = "hactl-node-dns"
	DNSPhase = "node-dns"
	// mostDNSNodes limits the load on the API servers: each CoreDNS watches all Services and EndpointSlices.
	mostDNSNodes = 50
)

// WhyNoDNS says why a cluster's version or size rules out a DNS pod on each node, "" if they do not.
func WhyNoDNS(c *config.Cluster, nodes int) string {
	switch {
	case !release.PrefersSameNode(cmp.Or(c.Emulated(), c.Version)):
		return "a Service of this version of Kubernetes cannot prefer the pod on its own node"
	case nodes > mostDNSNodes:
		return fmt.Sprintf("the cluster has more than %d nodes", mostDNSNodes)
	}
	return ""
}

// NoDNS tells the user that the DNS pods are left out, for a reason.
func NoDNS(reason string) string {
	return "despite failover: fast, the nodes get no DNS pods of their own: " + reason
}
