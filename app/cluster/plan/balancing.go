package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// Balancing is what the hosts that may run a load balancer report. An endpoint that answers proves
// little: it also does with one of three control planes, and with two holders of its address.
type Balancing struct {
	Spec *spec.Spec
	// Facts are by the name of the host; one that has not answered has none.
	Facts map[string]*nodeinfo.Facts
	// Status is a control plane's. It has no Report if that has failed.
	Status *health.Status
}

// Hosts returns the hosts that have a load balancer of hactl's, according to the file.
func (b Balancing) Hosts() []spec.Host {
	if b.Spec.Cluster.LoadBalancer != nil {
		return b.Spec.Present(spec.ControlPlane, spec.LoadBalancer)
	}
	return b.Spec.Present(spec.LoadBalancer)
}

// Problems returns a finding for each load balancer that lacks a working control plane, one if several
// hosts hold the virtual address, and one if the load balancer hosts lack a router ID of their own.
func (b Balancing) Problems() (list []faults.Finding) {
	for _, h := range b.Hosts() {
		if lacking := b.unbalanced(h); len(lacking) > 0 {
			list = append(list, staleBalancer(h, lacking))
		}
	}
	if holders := b.holders(); len(holders) > 1 {
		list = append(list, b.severalHolders(b.Spec.VirtualIP(), holders))
	}
	return append(list, b.groupProblem()...)
}

// groupProblem returns a finding if the load balancer hosts have different router IDs, or another group has theirs.
func (b Balancing) groupProblem() []faults.Finding {
	var first string
	for _, h := range b.answered() {
		lb := b.Facts[h.Name].LoadBalancer
		if h.Role != spec.LoadBalancer || !lb.Running || lb.RouterID == 0 {
			continue
		}
		if lb.RouterIDTaken {
			c := vrrp.Complaint(h.Name, lb.RouterID, "keepalived.routerID")
			return []faults.Finding{{Code: faults.RouterIDClash, What: c.What, Why: c.Why, Fix: faults.Words(c.Fix)}}
		}
		first = cmp.Or(first, h.Name)
		if id := b.Facts[first].LoadBalancer.RouterID; id != lb.RouterID {
			return []faults.Finding{{
				Code: faults.RouterIDClash,
				What: fmt.Sprintf("%s has the router ID %d, but %s has %d", first, id, h.Name, lb.RouterID),
				Why:  "each of them takes the virtual address",
				Fix:  faults.Words("set keepalived.routerID to one of the two, and apply the file"),
			}}
		}
	}
	return nil
}

// Outdated returns the control planes whose services have yet to replace the files of an earlier hactl.
func (b Balancing) Outdated() []string {
	return names(where(b.Hosts(), func(h spec.Host) bool {
		f := b.Facts[h.Name]
		return h.Role == spec.ControlPlane && f != nil && f.LoadBalancer.Running && f.LoadBalancer.Outdated
	}))
}

// unbalanced returns the control planes that work, and to which a host's load balancer sends nothing.
func (b Balancing) unbalanced(h spec.Host) (lacking []string) {
	f := b.Facts[h.Name]
	// A file that was edited may name its servers in a way that hactl cannot read.
	if b.Status.Report == nil || f == nil || !f.LoadBalancer.Running || len(f.LoadBalancer.Servers) == 0 {
		return nil
	}
	for _, server := range b.Status.APIServers.Items {
		isListed := func(entry string) bool {
			return strings.HasSuffix(entry, "="+strings.TrimPrefix(server.URL, "https://"))
		}
		inFile := slices.Contains(names(b.Spec.Present(spec.ControlPlane)), server.Name)
		// A load balancer host gets its list from the file, and a control plane from the cluster.
		isDue := server.Name != "" && server.State == health.OK && (inFile || h.Role == spec.ControlPlane)
		if isDue && !slices.ContainsFunc(f.LoadBalancer.Servers, isListed) {
			lacking = append(lacking, server.Name)
		}
	}
	return lacking
}

func staleBalancer(h spec.Host, lacking []string) faults.Finding {
	f := faults.Finding{
		Code: faults.BalancerStale, Node: h.Name,
		What: fmt.Sprintf("the load balancer on %s does not know the API server of %s", h.Name, report.Names(lacking, report.Most)),
		Why:  "its clients lose the API if the others fail",
	}
	if h.Role == spec.ControlPlane {
		return f.With(faults.Operator.Look("see why its list does not follow the cluster", advice.On(h.Name, "journalctl -u hactl-lb-sync -n 30")))
	}
	return f.With(faults.Operator.Run("", "hactl cluster apply"))
}

func (b Balancing) answered() []spec.Host {
	return where(b.Hosts(), func(h spec.Host) bool { return b.Facts[h.Name] != nil })
}

func (b Balancing) holders() []spec.Host {
	address := b.Spec.VirtualIP().String()
	return where(b.answered(), func(h spec.Host) bool { return slices.Contains(b.Facts[h.Name].Addresses, address) })
}

// NoHolder returns a finding if the endpoint is dead because no host has the virtual address. While the
// endpoint answers, a host that was not asked may have it.
func (b Balancing) NoHolder() []faults.Finding {
	address := b.Spec.VirtualIP()
	running := where(b.answered(), func(h spec.Host) bool { return b.Facts[h.Name].LoadBalancer.Running })
	endpointIsDead := b.Status.Report != nil && view.DeadEndpoint(b.Status) != nil
	knowsAll := address.IsValid() && len(b.answered()) == len(b.Hosts())
	if !endpointIsDead || !knowsAll || len(running) == 0 || len(b.holders()) > 0 {
		return nil
	}
	look := faults.Operator.Look("see why Keepalived does not take it", advice.On(running[0].Name, "journalctl -u keepalived -n 30"))
	f := faults.Finding{Code: faults.HolderWrong, What: fmt.Sprintf("no host holds the virtual address %s", address)}
	return []faults.Finding{f.With(look)}
}

func (b Balancing) severalHolders(address netip.Addr, holders []spec.Host) faults.Finding {
	f := faults.Finding{
		Code: faults.HolderWrong,
		What: fmt.Sprintf("%s hold the virtual address %s at the same time", report.Names(names(holders), report.Most), address),
		Why:  "clients switch between them and lose their connections",
	}
	for _, h := range holders {
		if !b.Facts[h.Name].LoadBalancer.Running {
			f.Fix = f.Fix.And("the load balancer does not run on " + h.Name + "; see where its address comes from: " +
				advice.On(h.Name, "ip address"))
		}
	}
	if len(f.Fix) > 0 {
		return f
	}
	if slices.ContainsFunc(holders, func(h spec.Host) bool { return b.Facts[h.Name].Firewall != "" }) {
		f.Fix = faults.Words("their firewalls must let VRRP pass: with openFirewall: true in the Hosts document, run hactl cluster apply")
	}
	f.Fix = f.Fix.And("the network must carry VRRP (IP protocol 112); if it carries no multicast, set unicast: true for the virtual address")
	return f
}
