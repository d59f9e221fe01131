package health

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

const kubeVIPHelp = "hactl help cluster.md kube-vip"

// readKubeVIP fills in the kube-vips or, if there are none, whether there has been one.
func (t *Task) readKubeVIP(ctx context.Context, api *future[kube.API], r *Report) {
	_ = t.ask(ctx, api, func(ctx context.Context, a kube.API) error { // the nodes show the same error
		list, err := holders.List(ctx, a, t.Now())
		r.kubeVIPLate = ctx.Err() != nil
		for _, k := range list {
			r.KubeVIP = append(r.KubeVIP, k.KubeVIP)
		}
		if err == nil && t.Holders != nil {
			r.EndpointAddresses = t.Holders(ctx, a, r.KubeVIP)
		}
		if err == nil && len(list) == 0 {
			_, leaseErr := holders.Holder(ctx, a, kubevip.DefaultLease())
			r.hadKubeVIP = leaseErr == nil
		}
		return err
	})
}

// endpointHolders returns the kube-vips on which the endpoint may depend.
func (r *Report) endpointHolders() []nodeinfo.KubeVIP {
	var host string
	if u, err := url.Parse(r.Endpoint); err == nil {
		host = u.Hostname()
	}
	return slices.DeleteFunc(slices.Clone(r.KubeVIP), func(k nodeinfo.KubeVIP) bool { return !k.MayServe(host) })
}

// canHold reports whether a kube-vip works, and the only API server that it talks to.
func (r *Report) canHold(k nodeinfo.KubeVIP) bool {
	return k.Works && !slices.ContainsFunc(r.APIServers.Items, func(s APIServer) bool { return s.Name == k.Node && s.State != OK })
}

// withoutKubeVIP names the control planes that lack it, if others have it.
func (r *Report) withoutKubeVIP() (names []string) {
	list := r.endpointHolders()
	for _, n := range r.Nodes.Items {
		has := slices.ContainsFunc(list, func(k nodeinfo.KubeVIP) bool { return k.Node == n.Name })
		if n.ControlPlane() && len(list) > 0 && !has {
			names = append(names, n.Name)
		}
	}
	return names
}

// kubeVIPProblems finds what keeps the endpoint's address from moving to another host.
func (r *Report) kubeVIPProblems() (findings []faults.Finding) {
	list := r.endpointHolders()
	able := slices.DeleteFunc(slices.Clone(list), func(k nodeinfo.KubeVIP) bool { return !r.canHold(k) })
	why := ""
	if len(able) == 1 {
		why = "only " + able[0].Node + " can hold the endpoint's address, so no failover is possible"
	}
	for _, k := range list {
		if !k.Works && k.State != string(kubevip.Starting) {
			f := faults.Finding{What: kubevip.Name + " on " + k.Node + ": " + k.State, Why: why, Node: k.Node, Thing: kubevip.Name}
			f.Code = faults.KubeVIPFailing
			findings = append(findings, f.With(lookAtKubeVIP(k)))
		}
	}
	if lacking := r.withoutKubeVIP(); len(lacking) > 0 && len(able) < 2 {
		f := faults.Finding{What: kubevip.Name + " is missing on " + report.Names(lacking, report.Most), Why: why, Thing: kubevip.Name}
		f.Code = faults.KubeVIPMissing
		findings = append(findings, f.With(addKubeVIP()))
	}
	return findings
}

// kubeVIPAdvice names the control planes without it, unless a finding does.
func (r *Report) kubeVIPAdvice() []string {
	lacking := r.withoutKubeVIP()
	isAboutLack := func(f faults.Finding) bool { return f.Node == "" }
	if len(lacking) == 0 || slices.ContainsFunc(r.kubeVIPProblems(), isAboutLack) {
		return nil
	}
	return []string{fmt.Sprintf("%s is missing on %s, which cannot hold the endpoint's address; see: %s",
		kubevip.Name, report.Names(lacking, report.Most), kubeVIPHelp)}
}

func addKubeVIP() faults.Action {
	return faults.Say("put its manifest into " + config.ManifestsDir + " on each control plane; see: " + kubeVIPHelp)
}

func lookAtKubeVIP(k nodeinfo.KubeVIP) faults.Action {
	if k.State == string(kubevip.Stopped) {
		return faults.LookOn(k.Node, "see why the kubelet does not start it, on "+k.Node, "journalctl -n 50 -u kubelet")
	}
	name := kubevip.Name
	if len(validation.IsDNS1123Label(k.Container)) == 0 {
		name = k.Container
	}
	return faults.LookOn(k.Node, "read its log, on "+k.Node, "sh -c 'tail -n 20 /var/log/pods/*/"+name+"/*.log'")
}

// blameKubeVIP gives a dead endpoint its cause if that is kube-vip, and reports whether it is.
func (r *Report) blameKubeVIP(f faults.Finding, s APIServer) (faults.Finding, bool) {
	if s.State != Timeout && s.State != Unreachable && s.State != Refused { // something answers there
		return f, false
	}
	list := r.endpointHolders()
	holder := slices.IndexFunc(list, func(k nodeinfo.KubeVIP) bool { return k.Holds })
	able := slices.IndexFunc(list, r.canHold)
	f.Thing = kubevip.Name
	switch {
	case len(list) == 0 && r.hadKubeVIP:
		f.Why = "a Lease shows that " + kubevip.Name + " has held an address of this API, but no control plane runs it now"
		otherwise := faults.Say("if something else serves the endpoint by now, check that instead")
		return f.With(addKubeVIP(), otherwise), true
	case len(list) == 0:
		return f, false
	case able < 0:
		f.Why = kubevip.Name + " holds this address, but no control plane has both a " + kubevip.Name + " and an API server that work"
		return f.With(lookAtKubeVIP(list[0])), true
	case holder < 0 || !r.canHold(list[holder]):
		f.Why = kubevip.Name + " holds this address, but no host that works has taken it"
		return f.With(lookAtKubeVIP(list[able])), true
	}
	f.Why = kubevip.Name + " should have this address on " + list[holder].Node
	network := faults.Say("check that its interface is on this network, and that no firewall drops the packets")
	return f.With(lookAtKubeVIP(list[holder]), network), true
}

// afterKubeVIP puts an endpoint that kube-vip has lost first, because the kubelets of workers depend on it.
func (r *Report) afterKubeVIP(list []faults.Finding) []faults.Finding {
	i := slices.IndexFunc(list, func(f faults.Finding) bool { return f.Code == faults.EndpointDown && f.Thing == kubevip.Name })
	if i < 0 || r.Nodes.Error != "" {
		return list
	}
	endpoint := list[i]
	list = slices.Delete(list, i, i+1)
	r.deferWorkers(list, func(string) bool { return false })
	return slices.Insert(list, 0, endpoint)
}

// printKubeVIP writes a table after an empty line, if there is any kube-vip.
func (r *Report) printKubeVIP(p *report.Printer) {
	if len(r.KubeVIP) == 0 {
		return
	}
	p.Line("")
	p.Table("KUBE-VIP\tADDRESS\tSTATE", func(row func(...string)) {
		for _, k := range r.KubeVIP {
			row(k.Node, k.Address(), k.Summary())
		}
		for _, name := range r.withoutKubeVIP() {
			row(name, "-", "missing")
		}
	})
}
