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

// endpointAddresses is the Thing of a finding about an endpoint whose hosts are gone.
const endpointAddresses = "the addresses of the endpoint"

// probedEndpoint returns how this node has found the endpoint, the zero value if it knows none.
func (r *Report) probedEndpoint() APIServer {
	for _, s := range r.APIServers.Items {
		if s.Name == "" {
			return s
		}
	}
	return APIServer{}
}

// strandedAddresses returns a sentence for each address of the endpoint that is dead, or whose hosts are down or
// removed, and the fix.
func (r *Status) strandedAddresses() (causes []string, fix string) {
	p := r.picture()
	isRemoved := func(host string) bool {
		isNode := slices.ContainsFunc(r.Nodes.Items, func(n Node) bool { return n.Name == host })
		ownsAddress := slices.ContainsFunc(p.Addresses, func(a survival.Address) bool {
			return a.Fixed && slices.ContainsFunc(a.Holders, func(h survival.Holder) bool { return h.Host == host })
		})
		return ownsAddress && !isNode && r.Nodes.Error == ""
	}
	reached := p
	if state := r.probedEndpoint().State; state == OK || state == NotReady { // a machine has the address, even if it lacks data
		reached.Probe = survival.Up
	}
	var down, strangers []string
	stranded := reached.Stranded(func(host string) bool { return isRemoved(host) || r.isDown(host) })
	for _, a := range stranded {
		var hosts []string
		for _, h := range a.Holders {
			hosts = append(hosts, h.Host)
		}
		which := "is not a node of the cluster"
		if isRemoved(hosts[0]) {
			strangers = append(strangers, hosts[0])
		} else {
			which = doNotAnswer(hosts)
			down = append(down, hosts...)
		}
		causes = append(causes, textfile.Foreign(a.Address+" belongs to "+report.Names(hosts, report.Most)+", which "+which))
	}
	unexplained, giveUp := r.deadRecords(stranded)
	causes = append(causes, unexplained...)
	switch {
	case len(stranded) == 0:
		return causes, "if it should work, check its server and the firewalls on the way; otherwise " + giveUp
	case len(down) == 0 && p.Probe == survival.Up: // a name may get a host's address before that joins
		return causes, "let " + textfile.Foreign(report.Names(strangers, report.Most)) + " join, or " + giveUp
	case len(down) == 0:
		return causes, giveUp
	}
	slices.Sort(down)
	return causes, r.regainEndpoint(slices.Compact(down), giveUp)
}

// deadRecords returns a sentence for each dead address of the endpoint that is not among the stranded ones, and how
// to do without both kinds.
func (r *Status) deadRecords(stranded []survival.Address) (causes []string, giveUp string) {
	endpoint := r.probedEndpoint()
	var useless []Record
	for _, record := range endpoint.failingRecords() {
		switch {
		case slices.ContainsFunc(stranded, func(a survival.Address) bool { return record.is(a.Address) }):
			useless = append(useless, record)
		case record.State != Refused:
			useless = append(useless, record)
			cause := record.Address + " fails from " + r.Node + " (" + string(record.State) + "), so clients may wait or fail"
			causes = append(causes, textfile.Foreign(cause))
		}
	}
	if len(useless) == 0 {
		return nil, survival.LostEndpointFix
	}
	return causes, endpoint.DeleteRecords(useless)
}

// regainEndpoint returns the fix for an endpoint whose hosts are down. Fix is how to do without them.
func (r *Status) regainEndpoint(down []string, fix string) string {
	var advice, mayReturn []string
	for _, host := range down {
		i := slices.IndexFunc(r.Down, func(d nodeinfo.DownHost) bool { return d.Host == host && d.StayOff != "" })
		if i >= 0 {
			advice = append(advice, r.Down[i].StayOff)
		} else {
			mayReturn = append(mayReturn, host)
		}
	}
	if len(mayReturn) > 0 {
		fix = "bring back " + textfile.Foreign(report.Names(mayReturn, report.Most)) + ", or " + fix
	}
	return strings.Join(append(advice, fix), "; ")
}

func doNotAnswer(hosts []string) string {
	if len(hosts) > 1 {
		return "do not answer"
	}
	return "does not answer"
}

// blameGoneHosts gives the finding about the endpoint its cause, if that is a dead address, or a host which is down or removed.
func (r *Status) blameGoneHosts() {
	causes, fix := r.strandedAddresses()
	if len(causes) == 0 || r.Etcd.Split != nil {
		return
	}
	endpoint := r.probedEndpoint()
	f := faults.Finding{Code: faults.AddressDead, What: "an address of the control-plane endpoint leads to no API server"}
	if endpoint.URL != "" && endpoint.State != OK {
		f = endpointDown(endpoint)
		r.deferWorkers(r.Findings, r.isDown)
	}
	f.Thing = endpointAddresses
	f.Why = strings.Join(causes, "; ")
	f = f.With(faults.Say(fix))
	at := slices.IndexFunc(r.Findings, func(old faults.Finding) bool {
		return old.Code == faults.EndpointDown || old.Thing == endpointAddresses
	})
	if at < 0 {
		r.Findings = append(r.Findings, f)
		return
	}
	r.Findings[at] = f
}

// deferWorkers takes the advice from the findings about workers that may only lack the endpoint.
func (r *Report) deferWorkers(list []faults.Finding, isDown func(host string) bool) {
	for i, f := range list {
		isItsWorker := func(n Node) bool { return n.Name == f.Node && !n.ControlPlane() }
		if f.Code == faults.MachineDown && slices.ContainsFunc(r.Nodes.Items, isItsWorker) && !isDown(f.Node) {
			list[i] = faults.Finding{What: f.What, Code: f.Code, Node: f.Node, Why: "its kubelet needs the endpoint; mend that first"}
		}
	}
}
