package reset

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
)

// virtualAddress returns the endpoint of a control plane if that is an address other than its own.
func (r *resetter) virtualAddress(ctx context.Context) netip.Addr {
	conf, err := nodefiles.ReadKubeconfig(ctx, r.Host, nodefiles.Conf("admin.conf"))
	if err != nil || conf.Cluster == nil {
		return netip.Addr{}
	}
	endpoint, own := addressOf(conf.Cluster.Server), addressOf(staticpods.ServerURL(ctx, r.Host))
	if endpoint == own || !own.IsValid() || endpoint.IsLoopback() {
		return netip.Addr{}
	}
	return endpoint
}

// addressOf returns the zero value for a URL with a name.
func addressOf(server string) netip.Addr {
	u, err := url.Parse(server)
	if err != nil {
		return netip.Addr{}
	}
	address, _ := netip.ParseAddr(u.Hostname())
	return address
}

// leftAddress returns a warning if this machine still has the address, and would draw clients of the
// cluster to a port that is closed.
func (r *resetter) leftAddress(address netip.Addr) string {
	if !address.IsValid() || r.Interfaces == nil {
		return ""
	}
	interfaces, _ := r.Interfaces() // without them, there is nothing to report
	for _, device := range interfaces {
		for _, network := range device.Networks {
			if network.Addr() == address {
				return fmt.Sprintf("this machine still has the endpoint's address; unless a load balancer here serves it: ip address del %s dev %s",
					network, device.Name)
			}
		}
	}
	return ""
}
