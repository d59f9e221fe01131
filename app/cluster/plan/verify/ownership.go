package verify

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// IsForeign reports whether a plan that changes a host would break the invariant Ownership.
func IsForeign(v *view.View, p *step.Plan, h spec.Host) bool {
	return (&checker{View: v, plan: p}).foreign(h) != nil
}

// foreign returns a violation for a host without a CA that shows its cluster, if it works for
// machines that neither the file nor the cluster knows.
func (c *checker) foreign(h spec.Host) *Violation {
	f, leave := c.Facts(h), "remove "+h.Name+" from the file"
	switch {
	case f == nil: // a worker without hactl, whose CA the plan has compared
	case f.Role == nodeinfo.None && f.LoadBalancer.Enabled && !c.keepsEndpoint(h):
		if servers := view.ServerAddresses(f.LoadBalancer.Servers); len(servers) > 0 && !slices.ContainsFunc(servers, c.isControlPlane) {
			return Violates(h.Name, "it is the load balancer of another cluster",
				fmt.Errorf("its servers are %s", textfile.Foreign(report.Names(f.LoadBalancer.Servers, report.Most))),
				leave,
				"if that cluster is gone, first run there: "+advice.On(h.Name, "systemctl disable --now keepalived haproxy"))
		}
	case f.Role == nodeinfo.EtcdHost && !slices.ContainsFunc(c.Answering(spec.ControlPlane), c.usesEtcd):
		strangers := where(f.EtcdClients, func(client string) bool {
			return !slices.ContainsFunc(c.Spec.Hosts, func(own spec.Host) bool {
				return own.Address.String() == client && (own.Role == spec.Etcd || !c.Facts(own).Bare())
			})
		})
		if len(strangers) > 0 {
			return Violates(h.Name, "its etcd serves another cluster",
				fmt.Errorf("these clients are connected: %s", textfile.Foreign(report.Names(strangers, report.Most))),
				leave, "if they no longer need it, stop them first")
		}
	}
	return nil
}

// usesEtcd reports whether a control plane trusts an etcd CA, which all hosts are known to share.
func (c *checker) usesEtcd(h spec.Host) bool {
	return c.Facts(h).Joined() && c.Facts(h).EtcdCACertHash != ""
}

// isControlPlane also accepts an address that the plan replaces with a control plane's.
func (c *checker) isControlPlane(address netip.Addr) bool {
	return c.IsControlPlane(nodeinfo.Successor(c.plan.Moves, address))
}

// keepsEndpoint reports whether a recovery, whose control planes may all be new, finds the file's
// endpoint on a load balancer.
func (c *checker) keepsEndpoint(h spec.Host) bool {
	lb, want := c.Facts(h).LoadBalancer, c.Spec.VirtualIP()
	if c.Intent != view.Rebuild || lb.Port != 0 && !lb.Serves(c.EndpointOf(&c.Spec.Cluster).Port) {
		return false
	}
	return lb.VirtualIP == "" || lb.VirtualIP == want.String()
}
