package health

import (
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
)

// NeededHost is a host without which the API does not work, or may not.
type NeededHost struct {
	Host string `json:"host"`
	survival.Verdict
}

// Picture returns the voting members. Each has its own name as that of its host.
func (e *Etcd) Picture() survival.Picture {
	p := survival.Picture{Unlisted: e.Error}
	for _, m := range e.Members {
		if m.Role == Learner {
			continue
		}
		member := survival.Member{Name: m.Title(), Host: m.Title(), State: survival.Up, Leader: m.Role == Leader, Led: m.Led, Peers: m.Peers}
		if m.Error != "" {
			member.State = survival.Down
		}
		p.Members = append(p.Members, member)
	}
	return p.Reconciled()
}

// Picture returns what the API depends on, as far as this node has seen it.
func (r *Report) Picture() survival.Picture {
	p := r.Etcd.Picture()
	for _, m := range r.Etcd.Members {
		node := slices.IndexFunc(r.Nodes.Items, func(n Node) bool { return runsOn(m, n) })
		voter := slices.IndexFunc(p.Members, func(v survival.Member) bool { return v.Name == m.Title() })
		if node >= 0 && voter >= 0 {
			p.Members[voter].Host = r.Nodes.Items[node].Name
		}
	}
	mayLackData := r.mayLackData()
	anyAnswers := slices.ContainsFunc(r.APIServers.Items, func(s APIServer) bool { return s.State == OK })
	for _, s := range r.APIServers.Items {
		state := s.State.certainty()
		refusedProbe := s.State == OK && s.Detail != ""
		if refusedProbe && mayLackData { // it does that without data, too
			state = survival.Unsure
		}
		if s.Name == "" {
			p.Probe = state
			if s.State == Timeout && anyAnswers { // a dead host refuses nothing; if all are late, they may only be slow
				p.Probe = survival.Down
			}
			continue
		}
		p.Servers = append(p.Servers, survival.Server{Host: s.Name, State: state, Members: r.APIServers.EtcdMembers[s.Name]})
	}
	p.Addresses = r.EndpointAddresses
	p = p.Reconciled() // a copy
	for i, a := range p.Addresses {
		isUnknownMachine := len(a.Holders) == 1 && a.Holders[0].Host == ""
		if isUnknownMachine && r.probedEndpoint().FailsAt(a.Address) {
			p.Addresses[i] = survival.Unseen(a.Address)
		}
	}
	return p
}

// mayLackData reports whether neither a request to the API nor its datastore has shown that the data can be read.
func (r *Report) mayLackData() bool {
	switch {
	case r.Nodes.Error == "", r.Nodes.Forbidden:
		return false
	case r.Datastore != nil:
		return r.Datastore.Error != ""
	}
	return r.Etcd.Picture().Has(survival.Quorum) != survival.Yes
}

// certainty takes a server that is late or not ready for one that may work in a moment.
func (r Reach) certainty() survival.State {
	switch r {
	case OK:
		return survival.Up
	case NotReady, Timeout:
		return survival.Unsure
	}
	return survival.Down
}

// picture returns the source of each sentence about the API.
func (r *Status) picture() survival.Picture {
	if r.weighed == nil {
		return r.Picture()
	}
	return *r.weighed
}

// Weigh asks the rule about each host of a picture, which may know more than this node has seen. The hosts that
// are down must be marked before.
func (r *Status) Weigh(p survival.Picture) {
	r.weighed = &p
	r.learnLinks(p)
	r.blameGoneHosts()
	r.Healthy = r.Healthy && len(r.Findings) == 0
	r.Needed = nil
	for _, host := range p.Hosts() {
		if verdict := p.Without(survival.Loss{Host: host, Parts: survival.Machine}); verdict.Answer != survival.Yes {
			r.Needed = append(r.Needed, NeededHost{host, verdict})
		}
	}
	r.weighLosses()
}

// learnLinks takes over the broken links that the members' own hosts have noticed before etcd.
func (r *Status) learnLinks(p survival.Picture) {
	known := r.Etcd.Picture().BrokenLinks()
	for _, link := range p.BrokenLinks() {
		if slices.Contains(known, link) {
			continue
		}
		for i, m := range r.Etcd.Members {
			if at := slices.IndexFunc(p.Members, func(v survival.Member) bool { return v.Name == m.Title() }); at >= 0 {
				r.Etcd.Members[i].Peers = p.Members[at].Peers
			}
		}
		r.Etcd.weigh()
		r.Findings = slices.Insert(r.Findings, 0, linkFinding(link))
	}
}

// String says why the API needs the host.
func (h NeededHost) String() string {
	if h.Answer == survival.Unknown {
		return "the API may need " + h.Host + ": " + textfile.Foreign(h.Why)
	}
	return "the API needs " + h.Host + ": " + textfile.Foreign(h.Why)
}

// LinkFindings names the members that run, but cannot reach each other.
func (e *Etcd) LinkFindings() (list []faults.Finding) {
	for _, link := range e.Picture().BrokenLinks() {
		list = append(list, linkFinding(link))
	}
	return list
}

func linkFinding(link survival.Link) faults.Finding {
	f := faults.Finding{Code: faults.LinkBroken, What: "etcd members " + link.String(), Why: "etcd can lose its quorum although enough members run"}
	return f.With(faults.Say(link.Fix()))
}
