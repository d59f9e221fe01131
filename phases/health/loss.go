package health

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Predict adds what the loss of each node would cost besides the API, which Weigh adds. NodeDNS must be set before.
func (r *Status) Predict(exposures map[string]nodeinfo.Exposure) {
	r.Losses = []nodeinfo.HostLoss{}
	running := slices.DeleteFunc(slices.Clone(r.Nodes.Items), func(n Node) bool { return !n.Ready || r.isDown(n.Name) })
	for _, n := range running {
		loss := nodeinfo.HostLoss{Host: n.Name, DNS: nodeinfo.Unaffected, Workloads: exposures[n.Name].Workloads}
		r.Losses = append(r.Losses, loss)
	}
	impact, hosts := r.predictDNS(running, exposures)
	for i, loss := range r.Losses {
		if len(hosts) == 0 || slices.Contains(hosts, loss.Host) {
			r.Losses[i].DNS = impact
		}
	}
	r.weighLosses()
}

// predictDNS returns the nodes with a DNS pod, and what the loss of one of them does to the others' lookups.
func (r *Status) predictDNS(running []Node, exposures map[string]nodeinfo.Exposure) (_ nodeinfo.Impact, hosts []string) {
	eachAsksItself := r.NodeDNS != nil && r.NodeDNS.Preferred
	hasOtherProxy := false
	for _, n := range running {
		e := exposures[n.Name]
		asksNothing := n.Cordoned && e.ReadyPods == 0
		if e.DNSPods > 0 {
			hosts = append(hosts, n.Name)
			hasOtherProxy = hasOtherProxy || e.OtherProxy
		} else if !asksNothing {
			eachAsksItself = false
		}
	}
	switch {
	case len(hosts) == 0:
		return nodeinfo.Unclear, nil
	case len(hosts) == 1:
		return nodeinfo.Outage, hosts
	case !eachAsksItself:
		return nodeinfo.Impaired, hosts
	case hasOtherProxy:
		return nodeinfo.Unclear, hosts
	}
	return nodeinfo.Unaffected, hosts
}

// weighLosses takes the cost for the API from Needed, and leaves out the hosts whose loss is known to cost nothing.
func (r *Status) weighLosses() {
	if r.Losses == nil {
		return
	}
	for i := range r.Losses {
		r.Losses[i].API = nodeinfo.Unaffected
	}
	for _, needed := range r.Needed {
		at := slices.IndexFunc(r.Losses, func(l nodeinfo.HostLoss) bool { return l.Host == needed.Host })
		if at < 0 {
			at = len(r.Losses)
			r.Losses = append(r.Losses, nodeinfo.HostLoss{Host: needed.Host, DNS: nodeinfo.Unaffected})
		}
		r.Losses[at].API = nodeinfo.Outage
		if needed.Answer == survival.Unknown {
			r.Losses[at].API = nodeinfo.Unclear
		}
	}
	r.Losses = slices.DeleteFunc(r.Losses, func(l nodeinfo.HostLoss) bool { return describeLoss(l) == "" && l.DNS != nodeinfo.Unclear })
	if r.picture().Now().Answer != survival.Yes {
		for i := range r.Losses {
			r.Losses[i].API = nodeinfo.Unclear
		}
	}
}

// mostLosses is how many different costs the text has, and mostNamed how many hosts or objects one line names.
const (
	mostLosses = 4
	mostNamed  = 3
)

// describeLoss returns "" for a loss that has no known cost.
func describeLoss(l nodeinfo.HostLoss) string {
	parts := []string{
		map[nodeinfo.Impact]string{nodeinfo.Outage: "the API stops", nodeinfo.Unclear: "the API may stop"}[l.API],
		map[nodeinfo.Impact]string{nodeinfo.Outage: "DNS stops", nodeinfo.Impaired: "some DNS lookups fail for about a minute"}[l.DNS],
	}
	if len(l.Workloads) > 0 {
		parts = append(parts, "no pod is left of "+textfile.Foreign(report.Names(l.Workloads, mostNamed)))
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

// losses predicts nothing while the API fails without any further loss.
func (r *Status) losses(p *report.Printer) {
	if r.Losses == nil || r.picture().Now().Answer != survival.Yes {
		return
	}
	var costs []string
	hosts := map[string][]string{}
	for _, l := range r.Losses {
		cost := describeLoss(l)
		if hosts[cost] == nil && cost != "" {
			costs = append(costs, cost)
		}
		hosts[cost] = append(hosts[cost], l.Host)
	}
	if len(costs) == 0 {
		p.Line("if one host fails      %s", r.describeHarmless())
		return
	}
	p.Line("if one host fails")
	for _, cost := range costs[:min(len(costs), mostLosses)] {
		p.Line("  %s: %s", report.Names(hosts[cost], mostNamed), cost)
	}
	if len(costs) > mostLosses {
		p.Line("  and more; to see all: --output json")
	}
}

// describeHarmless names only what is known to outlast the loss of any host.
func (r *Status) describeHarmless() string {
	workloads := "each workload keeps a pod"
	if len(r.UnreadyWorkloads) > 0 {
		workloads = "each workload that has a ready pod keeps one"
	}
	knowsDNS := !slices.ContainsFunc(r.Losses, func(l nodeinfo.HostLoss) bool { return l.DNS == nodeinfo.Unclear })
	switch {
	case r.knowsNeeded() && knowsDNS:
		return "the API and DNS keep working, and " + workloads
	case r.knowsNeeded():
		return "the API keeps working, and " + workloads
	case knowsDNS:
		return "DNS keeps working, and " + workloads
	}
	return workloads
}

func (r *Status) isDown(host string) bool {
	return slices.ContainsFunc(r.Down, func(d nodeinfo.DownHost) bool { return d.Host == host })
}

// SilentPlanes names the control planes from whose API server and etcd member no packet comes back.
func (r *Report) SilentPlanes() (names []string) {
	for _, s := range r.APIServers.Items {
		isLost := func(m Member) bool { return m.Name == s.Name && m.Error != "" }
		if s.Name != "" && (s.State == Timeout || s.State == Unreachable) && slices.ContainsFunc(r.Etcd.Members, isLost) {
			names = append(names, s.Name)
		}
	}
	return names
}

// MarkDown notes that a host does not answer, and takes the commands for it out of the findings.
func (r *Status) MarkDown(host string, e nodeinfo.Exposure) {
	if r.isDown(host) || host == r.Node {
		return
	}
	down := nodeinfo.DownHost{Host: host, Held: e.Held, Unmanaged: e.Unmanaged}
	if len(e.Held) > 0 {
		const taint = " node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
		down.Fix = faults.Offer(
			faults.AnyControlPlane.Run("only once "+host+" is switched off, or its volumes can be damaged", "kubectl taint node "+host+taint),
			faults.AnyControlPlane.Run("when it is back", "kubectl taint node "+host+taint+"-"))
	}
	r.Down = append(r.Down, down)
	runsThere := func(a faults.Action) bool { return a.Place == faults.OnHost && a.Host == host }
	for i, f := range r.Findings {
		fixes := slices.Clone(f.Fix)
		if !slices.ContainsFunc(fixes, runsThere) {
			continue
		}
		bringBack := faults.Say("check the power and the network of " + host)
		r.Findings[i].Fix = slices.Insert(slices.DeleteFunc(fixes, runsThere), 0, bringBack)
	}
}
