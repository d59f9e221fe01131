package survival

import (
	"slices"
)

// Answer says whether the API still works.
type Answer string

// The answers.
const (
	Yes     Answer = "yes"
	No      Answer = "no"
	Unknown Answer = "unknown"
)

// Need is something without which the API does not work. Each includes the ones before it.
type Need string

// The needs.
const (
	Quorum   Need = "quorum"
	Serving  Need = "api-server"
	Endpoint Need = "endpoint"
)

// Verdict is the rule's result. All but Answer are empty for Yes.
type Verdict struct {
	Answer Answer `json:"answer"`
	// Need is the first one that is not met, or may not be.
	Need Need   `json:"need,omitempty"`
	Why  string `json:"why,omitempty"`
	// Fixes would change the answer.
	Fixes []string `json:"fix,omitempty"`
	// Fixed says that the endpoint is lost because it is the host's own address.
	Fixed bool `json:"fixed,omitempty"`
}

// Refuses reports whether a command may go on only with the flag that accepts an outage. An unknown
// endpoint only deserves a warning, because hactl cannot see into a load balancer of the user's.
func (v Verdict) Refuses() bool {
	return v.Answer == No || v.Answer == Unknown && v.Need != Endpoint
}

// RefusesRestart is Refuses for a restart of components. Whoever makes one host's own address the endpoint
// has accepted that clients wait for its API server.
func (v Verdict) RefusesRestart() bool { return v.Refuses() && !v.Fixed }

// Without answers whether the API still works after the losses. What is known not to work now cannot
// be lost, so the answer for it is Yes.
func (p Picture) Without(losses ...Loss) Verdict {
	return p.Becoming(p.After(losses...))
}

// Becoming is Without for any change.
func (p Picture) Becoming(after Picture) Verdict {
	if doubt := p.doubt(); doubt != "" && p.losesMember(after) {
		return Verdict{Answer: Unknown, Need: Quorum, Why: doubt}
	}
	for _, need := range []Need{Quorum, Serving, Endpoint} {
		if !p.has(need) || !p.loses(need, after) || !p.meets(need, hopeful) || after.has(need) && after.meets(need, wary) {
			continue
		}
		atBest := hopeful
		if need == Endpoint { // an unknown endpoint stops no command, so only its holders get the benefit of the doubt
			atBest = trusting
		}
		if after.has(need) && after.meets(need, atBest) {
			return p.explain(Unknown, need, after)
		}
		return p.explain(No, need, after)
	}
	return Verdict{Answer: Yes}
}

// Has answers whether a need is met now.
func (p Picture) Has(need Need) Answer {
	switch {
	case p.doubt() != "":
		return Unknown
	case p.meets(need, wary):
		return Yes
	case p.meets(need, hopeful):
		return Unknown
	}
	return No
}

// Tolerance returns how many more members may fail, whichever they are, while etcd surely keeps its quorum.
func (p Picture) Tolerance() int {
	if p.Has(Quorum) != Yes {
		return 0
	}
	spare := -len(p.Members)/2 - 1
	for _, m := range p.Members {
		if m.State == Up {
			spare++
		}
	}
	if len(p.BrokenLinks()) == 0 {
		return max(spare, 0)
	}
	for i, m := range p.Members {
		if m.State != Up || spare == 0 {
			continue
		}
		after := p.Clone()
		after.Members[i].State = Down
		if after.Has(Quorum) != Yes {
			return 0
		}
		spare = min(spare, 1+after.Tolerance())
	}
	return spare
}

// doubt says why the members allow no answer, "" if they do.
func (p Picture) doubt() string {
	var first Member
	for _, m := range p.Members {
		switch {
		case m.State == Down || m.Cluster == "":
		case first.Cluster == "":
			first = m
		case m.Cluster != first.Cluster:
			return "there are two etcd clusters: " + first.Name + " and " + m.Name + " have different cluster IDs"
		}
	}
	return p.Unlisted
}

// has reports whether the picture shows the part that a need is about.
func (p Picture) has(need Need) bool {
	switch need {
	case Quorum:
		return len(p.Members) > 0
	case Serving:
		return len(p.Servers) > 0
	}
	return len(p.Addresses) > 0
}

// loses reports whether something that may run, and that a need depends on, is gone afterwards.
func (p Picture) loses(need Need, after Picture) bool {
	lostServer := func(s Server) bool {
		stays := func(other Server) bool { return other.Host == s.Host && other.State != Down }
		return s.State != Down && !slices.ContainsFunc(after.Servers, stays)
	}
	switch {
	case p.losesMember(after):
		return true
	case need == Quorum:
		return false
	case slices.ContainsFunc(p.Servers, lostServer):
		return true
	}
	return need == Endpoint && p.losesHolder(after)
}

func (p Picture) losesMember(after Picture) bool {
	return slices.ContainsFunc(p.Members, func(m Member) bool {
		stays := func(other Member) bool { return other.Name == m.Name && other.State != Down }
		return m.State != Down && !slices.ContainsFunc(after.Members, stays)
	})
}

func (p Picture) losesHolder(after Picture) bool {
	for _, a := range p.Addresses {
		i := slices.IndexFunc(after.Addresses, func(other Address) bool { return other.Address == a.Address })
		for _, h := range a.Holders {
			stays := func(other Holder) bool {
				return other.Host == h.Host && other.State != Down && slices.Equal(other.Servers, h.Servers)
			}
			if h.State != Down && (i < 0 || !slices.ContainsFunc(after.Addresses[i].Holders, stays)) {
				return true
			}
		}
	}
	return false
}

// outlook says how to count what is not known.
type outlook int

const (
	hopeful outlook = iota
	// trusting is wary of all but the holders of addresses.
	trusting
	wary
)

func (o outlook) runs(s State) bool { return s == Up || s == Unsure && o == hopeful }

func (o outlook) mayHold(h Holder) bool { return h.State == Up || h.State == Unsure && o != wary }

// meets reports whether a need is met under some leader or, for the wary, under each one that etcd may elect.
func (p Picture) meets(need Need, o outlook) bool {
	if len(p.Members) == 0 || p.Unlisted != "" {
		return p.meetsUnder(need, o, func(Server) bool { return true })
	}
	met := 0
	leaders := p.leaders(o)
	for _, leader := range leaders {
		hasData := func(s Server) bool {
			return s.Members == nil || slices.ContainsFunc(p.Members, func(m Member) bool {
				return slices.Contains(s.Members, m.Name) && o.follows(m, leader)
			})
		}
		if p.meetsUnder(need, o, hasData) {
			met++
		}
	}
	return met > 0 && (o == hopeful || met == len(leaders))
}

// leaders returns the members that a majority can follow. A leader that has one stays.
func (p Picture) leaders(o outlook) (list []Member) {
	for _, candidate := range p.Members {
		followers := 0
		for _, m := range p.Members {
			if o.follows(m, candidate) {
				followers++
			}
		}
		switch {
		case !o.runs(candidate.State) || followers <= len(p.Members)/2:
		case candidate.Leader && o != hopeful:
			return []Member{candidate}
		default:
			list = append(list, candidate)
		}
	}
	return list
}

func (o outlook) follows(m, leader Member) bool {
	oneIsSilent := m.State == Unsure || leader.State == Unsure
	return o.runs(m.State) && (linked(m, leader) || oneIsSilent)
}

func (p Picture) meetsUnder(need Need, o outlook, hasData func(Server) bool) bool {
	leadsToServer := func(h Holder) bool {
		return o.mayHold(h) && slices.ContainsFunc(p.Servers, func(s Server) bool {
			return o.runs(s.State) && hasData(s) && (h.Servers == nil || slices.Contains(h.Servers, s.Host))
		})
	}
	switch need {
	case Quorum:
		return true
	case Serving:
		return leadsToServer(Holder{State: Up})
	}
	return slices.ContainsFunc(p.Addresses, func(a Address) bool { return slices.ContainsFunc(a.Holders, leadsToServer) })
}
