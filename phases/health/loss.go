package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/survival"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Predict adds what the loss of each node would cost besides the API, which Weigh adds. NodeDNS must be set before.
func (r *Status) Predict(exposures map[string]nodeinfo.Exposure) {
	r.Losses = []nodeinfo.HostLoss{}
	running := slices.DeleteFunc(slices.Clone(r.Nodes.Items), func(n Node) bool { return !n.Ready || r.isDown(n.Name) })
	var withDNS, withoutDNS []string
	for _, n := range running {
		if exposures[n.Name].DNSPods > 0 {
			withDNS = append(withDNS, n.Name)
		} else {
			withoutDNS = append(withoutDNS, n.Name)
		}
	}
	eachAsksItself := r.NodeDNS != nil && r.NodeDNS.Preferred && len(withoutDNS) == 0
	for _, n := range running {
		loss := nodeinfo.HostLoss{Host: n.Name, API: nodeinfo.Unaffected, DNS: nodeinfo.Unaffected, Workloads: exposures[n.Name].Workloads}
		switch {
		case !slices.Contains(withDNS, n.Name):
		case len(withDNS) == 1:
			loss.DNS = nodeinfo.Outage
		case !eachAsksItself:
			loss.DNS = nodeinfo.Impaired
		}
		r.Losses = append(r.Losses, loss)
	}
	r.weighLosses()
}

// weighLosses takes the cost for the API from Needed, and leaves out the hosts whose loss costs nothing.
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
	r.Losses = slices.DeleteFunc(r.Losses, func(l nodeinfo.HostLoss) bool { return describeLoss(l) == "" })
}

// mostLosses is how many different costs the text has, and mostNamed how many hosts or objects one line names.
const (
	mostLosses = 4
	mostNamed  = 3
)

// describeLoss returns "" for a loss that costs nothing.
func describeLoss(l nodeinfo.HostLoss) string {
	parts := []string{
		map[nodeinfo.Impact]string{nodeinfo.Outage: "the API stops", nodeinfo.Unclear: "the API may stop"}[l.API],
		map[nodeinfo.Impact]string{nodeinfo.Outage: "DNS stops", nodeinfo.Impaired: "some DNS lookups fail for about a minute"}[l.DNS],
	}
	if len(l.Workloads) > 0 {
		parts = append(parts, "no pod is left of "+phases.Foreign(report.Names(l.Workloads, mostNamed)))
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

func (r *Status) losses(p *report.Printer) {
	if r.Losses == nil {
		return
	}
	if len(r.Losses) == 0 {
		p.Line("if one host fails      the API and DNS keep working, and each workload keeps a pod")
		return
	}
	var costs []string
	hosts := map[string][]string{}
	for _, l := range r.Losses {
		cost := describeLoss(l)
		if hosts[cost] == nil {
			costs = append(costs, cost)
		}
		hosts[cost] = append(hosts[cost], l.Host)
	}
	p.Line("if one host fails")
	for _, cost := range costs[:min(len(costs), mostLosses)] {
		p.Line("  %s: %s", report.Names(hosts[cost], mostNamed), cost)
	}
	if len(costs) > mostLosses {
		p.Line("  and more; to see all: --output json")
	}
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
		down.Fix, down.Actions = nodeinfo.Split(
			nodeinfo.AnyControlPlane.Run("only once "+host+" is switched off, or its volumes can be damaged", "kubectl taint node "+host+taint),
			nodeinfo.AnyControlPlane.Run("when it is back", "kubectl taint node "+host+taint+"-"))
	}
	r.Down = append(r.Down, down)
	runsThere := func(a nodeinfo.Action) bool { return a.Place == nodeinfo.OnHost && a.Host == host }
	for i, f := range r.Findings {
		fixes := nodeinfo.Pair(f.Fix, f.Actions)
		if !slices.ContainsFunc(fixes, runsThere) {
			continue
		}
		bringBack := nodeinfo.Say("check the power and the network of " + host)
		r.Findings[i].Fix, r.Findings[i].Actions = nodeinfo.Split(slices.Insert(slices.DeleteFunc(fixes, runsThere), 0, bringBack)...)
	}
}

// PrintDown writes the hosts that do not answer, what may not fail next, and the pods that stay where they are.
func (r *Status) PrintDown(p *report.Printer) {
	if len(r.Down) == 0 {
		return
	}
	var down, needed []string
	for _, d := range r.Down {
		down = append(down, d.Host)
	}
	for _, n := range r.Needed {
		needed = append(needed, n.Host)
	}
	verb := "does"
	if len(down) > 1 {
		verb = "do"
	}
	p.Line("%s %s not answer.", report.Names(down, report.Most), verb)
	switch {
	case r.Nodes.Error != "":
		p.Line("  The API does not work.")
	case len(needed) > 0:
		p.Line("  The API works, but none of these may fail now: %s.", report.Names(needed, report.Most))
	default:
		p.Line("  The API works, and any one other host may fail.")
	}
	withPods := slices.DeleteFunc(slices.Clone(r.Down), func(d nodeinfo.DownHost) bool { return len(d.Held)+len(d.Unmanaged) == 0 })
	slices.SortStableFunc(withPods, func(a, b nodeinfo.DownHost) int { return cmp.Compare(len(b.Held), len(a.Held)) })
	for _, d := range withPods[:min(len(withPods), mostNamed)] {
		if len(d.Unmanaged) > 0 {
			p.Line("  Nothing will replace these pods of %s: %s.", d.Host, phases.Foreign(report.Names(d.Unmanaged, mostAlike)))
		}
		if len(d.Held) > 0 {
			p.Line("  These pods will not leave %s by themselves: %s.", d.Host, phases.Foreign(report.Names(d.Held, mostAlike)))
		}
		for _, fix := range d.Fix {
			p.Line("    fix  %s", fix)
		}
	}
	if len(withPods) > mostNamed {
		p.Line("  Further hosts have such pods; to see all: --output json")
	}
}
